cmake_minimum_required(VERSION 3.25)
project(quorate VERSION 0.6.0 LANGUAGES C CXX)

if(POLICY CMP0167)
  cmake_policy(SET CMP0167 NEW)  # Boost's own CMake files: CMake 3.30 deprecates its FindBoost
endif()

list(APPEND CMAKE_MODULE_PATH ${CMAKE_CURRENT_SOURCE_DIR}/cmake)
# The binary finds its plugins at ../lib/quorate/plugins, so that a prefix can be moved: no multiarch folder.
set(CMAKE_INSTALL_LIBDIR lib CACHE PATH "Libraries, relative to the prefix")
include(GNUInstallDirs)
include(QuorateCompiler)   # standard, warnings, sanitizers
include(QuoratePlugin)     # quorate_add_plugin()
include(QuorateTest)       # quorate_add_tests()
include(QuorateUnity)      # quorate_unify()

set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
set(QUORATE_PLUGIN_DIR ${CMAKE_BINARY_DIR}/lib/quorate/plugins)

option(QUORATE_TESTS "Build the tests" ON)

# What a node needs to run, and nothing else: the host and the installed plugins.
add_custom_target(quorate_node ALL)
# The other programs and libraries that are installed.
add_custom_target(quorate_tools ALL)

add_subdirectory(core)
add_subdirectory(x509)
add_subdirectory(plugins)
add_subdirectory(console)
add_subdirectory(host)
add_subdirectory(client)
add_subdirectory(raftlib)
add_subdirectory(tools)
quorate_optimise_at_link(quorate quorate_core quorate_host quorate_host_runtime
  transport-grpc transport-http transport-tcp)
if(TARGET quorate)
  add_dependencies(quorate_node quorate)
  # Each plugin gets its checksum, by which the host notices that its file was damaged.
  get_property(plugins GLOBAL PROPERTY QUORATE_PLUGINS)
  if(NOT QUORATE_SANITIZE)
    add_custom_command(TARGET quorate_node POST_BUILD COMMAND quorate plugin seal ${plugins}
      COMMENT "Generating the plugins' checksums" VERBATIM)
  endif()
endif()
if(QUORATE_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()
if(QUORATE_UNITY)
  quorate_unify()
endif()
include(QuorateInstall)    # documentation, default plugins.toml, the systemd unit
