find_package(OpenSSL 3 REQUIRED)
quorate_add_tests(client WAITS LIBRARIES quorate_client quorate_host OpenSSL::SSL OpenSSL::Crypto DEPENDS quorate_node)
target_sources(test_client PRIVATE ../../support/tsan/tls.cc)
target_link_libraries(test_client PRIVATE quorate_test_pki)
# The examples are built outside this tree, but must fit its libraries.
set(flags "${CMAKE_CXX_FLAGS}")
if(QUORATE_SANITIZE)
  string(APPEND flags " -fsanitize=${QUORATE_SANITIZE}")
endif()
set_property(SOURCE examples_test.cc PROPERTY COMPILE_DEFINITIONS
  QUORATE_CMAKE="${CMAKE_COMMAND}" QUORATE_CXX="${CMAKE_CXX_COMPILER}" QUORATE_CXX_FLAGS="${flags}")
# Gives the linters the examples' compile commands.
file(GLOB examples CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/docs/examples/client/*.cc)
add_library(client_examples OBJECT EXCLUDE_FROM_ALL ${examples})
target_link_libraries(client_examples PRIVATE quorate_client)
