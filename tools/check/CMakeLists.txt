# quorate-plugin-check. The library holds the suites, parts of which the tests of single engines use as well.
quorate_part(plugin-check)
quorate_need_part(server)

file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
list(FILTER sources EXCLUDE REGEX "/(main|runner|libc_wrappers|fault_files)\\.cc$")
add_library(quorate_check STATIC ${sources})
target_link_libraries(quorate_check PUBLIC quorate_fault_files quorate_loader quorate_command_line)
quorate_optimise_less(quorate_check)

# The simulated disk, on which most tests run too.
add_library(quorate_fault_files STATIC storage/fault_files.cc)
target_include_directories(quorate_fault_files PUBLIC ${PROJECT_SOURCE_DIR})
target_link_libraries(quorate_fault_files PUBLIC quorate_core)

add_executable(quorate-plugin-check main.cc runner.cc watch/libc_wrappers.cc)
add_executable(QuorateSDK::plugin-check ALIAS quorate-plugin-check)
target_compile_definitions(quorate-plugin-check PRIVATE QUORATE_VERSION="${PROJECT_VERSION}")
target_link_libraries(quorate-plugin-check PRIVATE quorate_check ${CMAKE_DL_LIBS})
# A plugin gets the allocator and the libraries that it gets in the server.
target_link_libraries(quorate-plugin-check PRIVATE quorate_allocator)
target_link_options(quorate-plugin-check PRIVATE -Wl,--disable-new-dtags)
set_target_properties(quorate-plugin-check PROPERTIES
  BUILD_WITH_INSTALL_RPATH ON INSTALL_RPATH "$ORIGIN/../${CMAKE_INSTALL_LIBDIR}/quorate/deps")
add_dependencies(quorate_tools quorate-plugin-check)
install(TARGETS quorate-plugin-check RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT sdk)
