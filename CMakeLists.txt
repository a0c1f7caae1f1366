cmake_minimum_required(VERSION 3.25)
project(quorate VERSION 0.11.0 LANGUAGES C CXX)

if(POLICY CMP0167)
  cmake_policy(SET CMP0167 NEW)  # Boost's own CMake files: CMake 3.30 deprecates its FindBoost
endif()

list(APPEND CMAKE_MODULE_PATH ${CMAKE_CURRENT_SOURCE_DIR}/cmake)
# The binary finds its plugins at ../lib/quorate/plugins, so that a prefix can be moved: no multiarch folder.
if(PROJECT_IS_TOP_LEVEL)
  set(CMAKE_INSTALL_LIBDIR lib CACHE PATH "Libraries, relative to the prefix")
  include(GNUInstallDirs)
  if(NOT CMAKE_BUILD_TYPE AND NOT CMAKE_CONFIGURATION_TYPES)
    set(CMAKE_BUILD_TYPE Release CACHE STRING "The type of build" FORCE)
  endif()
else()  # the cache belongs to the project that has fetched this one
  set(CMAKE_INSTALL_LIBDIR lib)
  set(CMAKE_INSTALL_BINDIR bin)
  set(on_demand EXCLUDE_FROM_ALL)  # that project builds only what it links, and installs nothing of ours
endif()
include(QuorateParts)      # quorate_part()
include(QuorateCompiler)   # standard, warnings, sanitizers
include(QuoratePlugin)     # quorate_add_plugin()
include(QuorateEngines)    # the library versions that the engines accept
include(QuorateTest)       # quorate_add_tests()
include(QuorateUnity)      # quorate_unify()

set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
set(QUORATE_PLUGIN_DIR ${PROJECT_BINARY_DIR}/lib/quorate/plugins)

# What a node needs to run, and nothing else: the host and the installed plugins.
add_custom_target(quorate_node ALL)
# The other programs and libraries that are installed.
add_custom_target(quorate_tools ALL)

add_subdirectory(core EXCLUDE_FROM_ALL)
add_subdirectory(libs/x509 EXCLUDE_FROM_ALL)
foreach(folder plugins console libs host client libs/raftlib tools)
  add_subdirectory(${folder} ${on_demand})
endforeach()
if(TARGET quorate)
  add_dependencies(quorate_node quorate)
  # Each plugin gets its checksum, by which the host notices that its file was damaged.
  get_property(plugins GLOBAL PROPERTY QUORATE_PLUGINS)
  if(plugins AND NOT QUORATE_SANITIZE)
    add_custom_command(TARGET quorate_node POST_BUILD COMMAND quorate plugin seal ${plugins}
      COMMENT "Generating the plugins' checksums" VERBATIM)
  endif()
endif()
if(PROJECT_IS_TOP_LEVEL)
  enable_testing()
  add_subdirectory(tests)
endif()
if(QUORATE_UNITY)
  quorate_unify()
endif()
if(PROJECT_IS_TOP_LEVEL)
  include(QuorateInstall)  # documentation, default plugins.toml, the systemd unit
endif()
quorate_print_parts()
