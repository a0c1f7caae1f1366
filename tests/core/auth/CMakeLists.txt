# Users, roles and tokens: in a cluster on virtual time, and in the real process.
find_package(OpenSSL 3 REQUIRED)
quorate_add_plugin(auth-directory SOURCES sample/plugin.cc NO_INSTALL OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
quorate_add_tests(auth WAITS GRPC_PCH TIMEOUT 400
  LIBRARIES OpenSSL::SSL OpenSSL::Crypto quorate_host quorate_test_server
  DEPENDS quorate_node auth-directory)
target_link_libraries(test_auth PRIVATE quorate_test_clients quorate_test_pki quorate_test_requests)
