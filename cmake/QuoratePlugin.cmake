# quorate_add_plugin(<kind>-<name> SOURCES a.cc ... [LIBRARIES lib ...] [OUTPUT_DIRECTORY dir] [NO_INSTALL])
#
# Builds lib<kind>-<name>.so with exactly one exported symbol, the descriptor, embeds its checksum, and installs it
# into <libdir>/quorate/plugins. The plugin sees the SDK and its backend, nothing else.
#
# Quorate's own tree, find_package(QuorateSDK) and FetchContent all use this file. Outside the tree, the library is
# written to the current binary directory, and is optimised unless a build type or -O says otherwise. Without the
# server, as by default with FetchContent, it gets no checksum.
function(quorate_add_plugin name)
  cmake_parse_arguments(ARG "NO_INSTALL" "OUTPUT_DIRECTORY" "SOURCES;LIBRARIES" ${ARGN})
  if(ARG_UNPARSED_ARGUMENTS OR NOT ARG_SOURCES)
    message(FATAL_ERROR "usage: quorate_add_plugin(<kind>-<name> SOURCES a.cc ... [LIBRARIES lib ...])")
  endif()
  add_library(${name} MODULE ${ARG_SOURCES})
  target_link_libraries(${name} PRIVATE QuorateSDK::sdk ${ARG_LIBRARIES})
  set(map ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/quorate_plugin.map)
  target_link_options(${name} PRIVATE -Wl,--version-script=${map})
  if(NOT QUORATE_SANITIZE)
    target_link_options(${name} PRIVATE -Wl,-z,defs)
  endif()

  if(NOT PROJECT_SOURCE_DIR STREQUAL "${quorate_SOURCE_DIR}")
    set(directory ${CMAKE_CURRENT_BINARY_DIR})
    set(libdir lib)
    if(QuorateSDK_LIBDIR)
      set(libdir ${QuorateSDK_LIBDIR})
    endif()
    if(NOT CMAKE_CXX_FLAGS MATCHES "(^| )-O")  # without a build type, CMake does not optimise
      target_compile_options(${name} PRIVATE $<$<CONFIG:>:-O2>)
    endif()
    # The loader refuses a library that others can write, which some umasks allow.
    add_custom_command(TARGET ${name} POST_BUILD COMMAND chmod go-w $<TARGET_FILE:${name}> VERBATIM)
    if(TARGET QuorateSDK::quorate AND NOT QUORATE_SANITIZE AND NOT CMAKE_CROSSCOMPILING)
      add_custom_command(TARGET ${name} POST_BUILD
        COMMAND QuorateSDK::quorate plugin seal $<TARGET_FILE:${name}> VERBATIM)
    endif()
  else()
    set(directory ${QUORATE_PLUGIN_DIR})
    target_include_directories(${name} PRIVATE ${PROJECT_SOURCE_DIR}/plugins)  # for common/
    set(libdir ${CMAKE_INSTALL_LIBDIR})
    if(NOT ARG_NO_INSTALL)  # sealed by quorate_node, so that a plugin can be built before the program
      add_dependencies(quorate_node ${name})
      set_property(GLOBAL APPEND PROPERTY QUORATE_PLUGINS $<TARGET_FILE:${name}>)
    endif()
  endif()

  if(ARG_OUTPUT_DIRECTORY)
    set(directory ${ARG_OUTPUT_DIRECTORY})
  endif()
  set_target_properties(${name} PROPERTIES
    PREFIX lib OUTPUT_NAME ${name} LINK_DEPENDS ${map}
    LIBRARY_OUTPUT_DIRECTORY ${directory}
    CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON
    # Installing must not change the file: it has a checksum.
    BUILD_WITH_INSTALL_RPATH ON INSTALL_RPATH_USE_LINK_PATH ON)
  if(NOT ARG_NO_INSTALL)
    install(TARGETS ${name} LIBRARY DESTINATION ${libdir}/quorate/plugins COMPONENT node)
  endif()
endfunction()
