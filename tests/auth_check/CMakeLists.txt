find_package(OpenSSL 3 REQUIRED)
set(here NO_INSTALL OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
# The option `fault` of auth-sound selects a bug. The other two have theirs built in.
foreach(fault sound never-completes accepts-any-token)
  quorate_add_plugin(auth-${fault} SOURCES mutants/plugin.cc ${here})
  target_compile_definitions(auth-${fault} PRIVATE FAULT="${fault}")
endforeach()
quorate_add_plugin(auth-file SOURCES ${PROJECT_SOURCE_DIR}/docs/examples/auth-plugin/plugin.cc
  LIBRARIES crypt OpenSSL::Crypto ${here})
quorate_add_tests(auth_check LIBRARIES quorate_host
  DEPENDS quorate_node quorate-plugin-check auth-sound auth-never-completes auth-accepts-any-token auth-file)
