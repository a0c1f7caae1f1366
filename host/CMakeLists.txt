if(NOT TARGET quorate_settings)  # libs/ has reported it
  return()
endif()

# All but the files at the top, for the program and for tests.
add_library(quorate_host INTERFACE)
target_link_libraries(quorate_host INTERFACE quorate_offline quorate_proxy)
foreach(folder auth plugins process serve)
  quorate_add_folder(quorate_host_${folder} ${folder})
  target_link_libraries(quorate_host INTERFACE quorate_host_${folder})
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

add_executable(quorate main.cc member.cc migrate.cc start.cc)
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
