quorate_part(server DEFAULT)
# What the program links dynamically, its plugins find before their own versions of it. So it links static libraries
# where the system has them.
find_library(QUORATE_BOOST_OPTIONS NAMES libboost_program_options.a boost_program_options NAMES_PER_DIR)
if(QUORATE_BOOST_OPTIONS MATCHES "\\.a$")
  set(Boost_USE_STATIC_LIBS ON)
endif()
quorate_need_package(Boost 1.81 COMPONENTS program_options)
quorate_need_header(QUORATE_OPENSSL_INCLUDE openssl/evp.h)
quorate_need_library(QUORATE_CRYPTO crypto PREFER_STATIC)
quorate_need_library(QUORATE_STATIC_z z PREFER_STATIC)
quorate_need_library(QUORATE_CRYPT crypt PREFER_STATIC)
quorate_need_library(QUORATE_YAML_CPP yaml-cpp PREFER_STATIC)
# Debian 13's libcrypto.a calls zlib and zstd.
set(compressors "")
if(QUORATE_CRYPTO MATCHES "\\.a$")
  quorate_need_package(PkgConfig)
  pkg_check_modules(CRYPTO QUIET libcrypto)
  foreach(name z zstd)
    if(name IN_LIST CRYPTO_STATIC_LIBRARIES)
      quorate_need_library(QUORATE_STATIC_${name} ${name} PREFER_STATIC)
      list(APPEND compressors ${QUORATE_STATIC_${name}} -Wl,--exclude-libs,lib${name}.a)
    endif()
  endforeach()
endif()
set(include_directories ${QUORATE_OPENSSL_INCLUDE})
foreach(header cereal/cereal.hpp fmt/format.h spdlog/logger.h toml++/toml.h yaml-cpp/yaml.h crypt.h zlib.h)
  string(MAKE_C_IDENTIFIER QUORATE_INCLUDE_${header} variable)
  quorate_need_header(${variable} ${header})
  list(APPEND include_directories ${${variable}})
endforeach()
# The allocator, for the plugins as well: see memory.h. A sanitizer brings its own.
add_library(quorate_allocator INTERFACE)
if(NOT QUORATE_SANITIZE)
  quorate_need_library(QUORATE_JEMALLOC jemalloc)
  target_link_libraries(quorate_allocator INTERFACE ${QUORATE_JEMALLOC})
  execute_process(COMMAND ${CMAKE_NM} -D ${QUORATE_JEMALLOC} OUTPUT_VARIABLE symbols ERROR_QUIET)
  if(symbols MATCHES " T free\n" AND NOT symbols MATCHES " T aligned_alloc\n")
    target_sources(quorate_allocator INTERFACE ${PROJECT_SOURCE_DIR}/packaging/aligned_alloc.cc)
  endif()
endif()
target_include_directories(quorate_core SYSTEM PUBLIC ${Boost_INCLUDE_DIRS} ${QUORATE_INCLUDE_cereal_cereal_hpp})

file(GLOB_RECURSE sources CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *.cc)
list(REMOVE_ITEM sources main.cc)

# host_library(<name> <regex>...): takes the matching files out of `sources`.
function(host_library name)
  list(JOIN ARGN "|" pattern)
  set(taken ${sources})
  list(FILTER taken INCLUDE REGEX "^(${pattern})\\.cc$")
  list(REMOVE_ITEM sources ${taken})
  set(sources ${sources} PARENT_SCOPE)
  add_library(${name} STATIC ${taken})
  target_include_directories(${name} PUBLIC ${PROJECT_SOURCE_DIR})
  target_include_directories(${name} SYSTEM PUBLIC ${include_directories})
  target_link_libraries(${name} PRIVATE Boost::headers)
  target_compile_definitions(${name} PRIVATE BOOST_DLL_USE_STD_FS
    SPDLOG_FMT_EXTERNAL FMT_HEADER_ONLY  # Debian has these two as shared libraries only
    QUORATE_INSTALL_PLUGINS="${CMAKE_INSTALL_LIBDIR}/quorate/plugins")
endfunction()

# The tools link only the first three. tests/system/tidy lists the headers that each tool may include.
host_library(quorate_command_line config/command_line)

# Loads a plugin, and provides its services.
host_library(quorate_host_runtime "(base|loader|log|loop)/.*" "net/(address|host_names)" auth/answer)
target_link_libraries(quorate_host_runtime PUBLIC quorate_core
  PRIVATE ${QUORATE_CRYPTO} ${compressors} Threads::Threads ${CMAKE_DL_LIBS})

# Reads a member's configuration, and works on its data without a server.
host_library(quorate_host_offline "config/.*" auth/exception_barrier
  "commands/(data_folders|dry_run|main_plugins|notify|offline|restore|service_user|startup_errors)")
target_link_libraries(quorate_host_offline PUBLIC quorate_host_runtime quorate_command_line
  PRIVATE Boost::program_options ${QUORATE_YAML_CPP} resolv)
quorate_optimise_less(quorate_host_offline)

# The simulator runs this too.
host_library(quorate_bridge "bridge/.*")
target_link_libraries(quorate_bridge PUBLIC quorate_core)

# The rest of the server but main(), so that tests link what the binary runs.
host_library(quorate_host ".*")
set_property(SOURCE commands/host_metrics.cc PROPERTY COMPILE_DEFINITIONS QUORATE_VERSION="${PROJECT_VERSION}")
target_link_libraries(quorate_host PUBLIC quorate_host_offline quorate_bridge PRIVATE quorate_console ${QUORATE_CRYPT}
  ${QUORATE_STATIC_z} -Wl,--exclude-libs,libz.a)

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
add_executable(QuorateSDK::quorate ALIAS quorate)
target_link_libraries(quorate PRIVATE quorate_allocator quorate_host)
# Where the tarball keeps its shared libraries. Unlike RUNPATH, RPATH also serves the plugins and what they link.
target_link_options(quorate PRIVATE -Wl,--disable-new-dtags)
set_target_properties(quorate PROPERTIES
  BUILD_WITH_INSTALL_RPATH ON INSTALL_RPATH "$ORIGIN/../${CMAKE_INSTALL_LIBDIR}/quorate/deps")
install(TARGETS quorate RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT node)

# Only for the tarball: see scripts/lower-glibc. It must need no library but the C library.
include(CheckCXXSymbolExists)
check_cxx_symbol_exists(_dl_find_object dlfcn.h QUORATE_HAS_GLIBC_2_35)
if(NOT QUORATE_HAS_GLIBC_2_35)
  return()
endif()
add_library(quorate-glibc MODULE ../packaging/glibc_compat.cc)
target_compile_options(quorate-glibc PRIVATE -fno-sanitize=all -fno-exceptions -fvisibility=default)
target_link_options(quorate-glibc PRIVATE -fno-sanitize=all -Wl,--as-needed)
set_target_properties(quorate-glibc PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/packaging)
add_dependencies(quorate quorate-glibc)
