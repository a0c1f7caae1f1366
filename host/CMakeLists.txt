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
foreach(header cereal/cereal.hpp toml++/toml.h yaml-cpp/yaml.h crypt.h zlib.h)
  string(MAKE_C_IDENTIFIER QUORATE_INCLUDE_${header} variable)
  quorate_need_header(${variable} ${header})
  list(APPEND include_directories ${${variable}})
endforeach()
# The allocator, for the plugins as well: see process/memory.h. A sanitizer brings its own.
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

# Each folder is the library quorate_host_<folder>, and its CMakeLists.txt says what that links. A tool links only
# those that it needs. The program and the tests link all of them, as quorate_host.
add_library(quorate_host INTERFACE)
foreach(folder address auth base bridge command_line config loader log loop net offline plugins process proxy serve
               watchdog)
  set(library quorate_host_${folder})
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${folder}/*.cc)
  add_library(${library} STATIC ${sources})
  target_include_directories(${library} PUBLIC ${PROJECT_SOURCE_DIR})
  target_include_directories(${library} SYSTEM PUBLIC ${include_directories})
  target_link_libraries(${library} PRIVATE Boost::headers)
  target_compile_definitions(${library} PRIVATE BOOST_DLL_USE_STD_FS
    QUORATE_INSTALL_PLUGINS="${CMAKE_INSTALL_LIBDIR}/quorate/plugins")
  add_subdirectory(${folder})
  target_link_libraries(quorate_host INTERFACE ${library})
endforeach()

find_package(Git QUIET)
set(git_sha unknown)
if(GIT_FOUND)
  execute_process(COMMAND ${GIT_EXECUTABLE} -C ${PROJECT_SOURCE_DIR} rev-parse --short HEAD
    OUTPUT_VARIABLE git_sha OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET RESULT_VARIABLE failed)
  if(failed)
    set(git_sha unknown)
  else()  # a commit changes the result
    execute_process(
      COMMAND ${GIT_EXECUTABLE} -C ${PROJECT_SOURCE_DIR} rev-parse --path-format=absolute --git-path logs/HEAD
      OUTPUT_VARIABLE git_log OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
    if(EXISTS "${git_log}")
      set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${git_log})
    endif()
  endif()
endif()

add_executable(quorate main.cc start.cc member.cc)
quorate_optimise_less(quorate)
set_property(SOURCE main.cc PROPERTY COMPILE_DEFINITIONS
  QUORATE_VERSION="${PROJECT_VERSION}" QUORATE_GIT_SHA="${git_sha}")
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
