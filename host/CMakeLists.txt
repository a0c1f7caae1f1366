# What the program links dynamically, its plugins find before their own versions of it: only what all have to share.
set(Boost_USE_STATIC_LIBS ON)
find_package(Boost 1.81 REQUIRED COMPONENTS program_options)
find_package(Threads REQUIRED)
find_library(QUORATE_CRYPTO libcrypto.a REQUIRED)
# Debian 13's libcrypto.a calls zlib and zstd.
find_package(PkgConfig REQUIRED)
pkg_check_modules(CRYPTO REQUIRED libcrypto)
set(compressors "")
foreach(name z zstd)
  if(name IN_LIST CRYPTO_STATIC_LIBRARIES)
    find_library(QUORATE_STATIC_${name} lib${name}.a REQUIRED)
    list(APPEND compressors ${QUORATE_STATIC_${name}} -Wl,--exclude-libs,lib${name}.a)
  endif()
endforeach()
find_library(QUORATE_CRYPT libcrypt.a REQUIRED)
find_library(QUORATE_YAML_CPP libyaml-cpp.a REQUIRED)

# A library of its own, because quorate-bench links nothing else of the host.
add_library(quorate_command_line STATIC config/command_line.cc)
target_include_directories(quorate_command_line PUBLIC ${PROJECT_SOURCE_DIR})

# The library holds everything but main(), so that tests link what the binary runs.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
list(FILTER sources EXCLUDE REGEX "/(main|command_line)\\.cc$")
add_library(quorate_host STATIC ${sources})
target_include_directories(quorate_host PUBLIC ${PROJECT_SOURCE_DIR})
target_compile_definitions(quorate_host PRIVATE BOOST_DLL_USE_STD_FS
  SPDLOG_FMT_EXTERNAL FMT_HEADER_ONLY  # Debian has these two as shared libraries only
  QUORATE_INSTALL_PLUGINS="${CMAKE_INSTALL_LIBDIR}/quorate/plugins")
set_property(SOURCE commands/host_metrics.cc PROPERTY COMPILE_DEFINITIONS QUORATE_VERSION="${PROJECT_VERSION}")
target_link_libraries(quorate_host PUBLIC quorate_core quorate_command_line PRIVATE quorate_console
  Boost::headers Boost::program_options ${QUORATE_CRYPTO} ${compressors} ${QUORATE_CRYPT} ${QUORATE_YAML_CPP}
  Threads::Threads resolv ${CMAKE_DL_LIBS})

find_package(Git QUIET)
set(git_sha unknown)
if(GIT_FOUND)
  execute_process(COMMAND ${GIT_EXECUTABLE} -C ${PROJECT_SOURCE_DIR} rev-parse --short HEAD
    OUTPUT_VARIABLE git_sha OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET RESULT_VARIABLE failed)
  if(failed)
    set(git_sha unknown)
  else()  # a commit changes the answer
    execute_process(
      COMMAND ${GIT_EXECUTABLE} -C ${PROJECT_SOURCE_DIR} rev-parse --path-format=absolute --git-path logs/HEAD
      OUTPUT_VARIABLE git_log OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
    if(EXISTS "${git_log}")
      set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${git_log})
    endif()
  endif()
endif()

add_executable(quorate main.cc)
target_compile_definitions(quorate PRIVATE QUORATE_VERSION="${PROJECT_VERSION}" QUORATE_GIT_SHA="${git_sha}")
# The allocator, for the plugins as well: see memory.h. A sanitizer brings its own.
if(NOT QUORATE_SANITIZE)
  find_library(QUORATE_JEMALLOC jemalloc REQUIRED)
  target_link_libraries(quorate PRIVATE ${QUORATE_JEMALLOC})
endif()
target_link_libraries(quorate PRIVATE quorate_host)
# Where the tarball keeps its shared libraries. Unlike RUNPATH, RPATH also serves the plugins and what they link.
target_link_options(quorate PRIVATE -Wl,--disable-new-dtags)
set_target_properties(quorate PROPERTIES
  BUILD_WITH_INSTALL_RPATH ON INSTALL_RPATH "$ORIGIN/../${CMAKE_INSTALL_LIBDIR}/quorate/deps")
install(TARGETS quorate RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT node)
