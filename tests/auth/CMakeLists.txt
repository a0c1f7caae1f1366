# Users, roles and tokens: in a cluster on virtual time, and in the real process.
find_package(OpenSSL 3 REQUIRED)
quorate_add_plugin(auth-directory SOURCES sample/plugin.cc NO_INSTALL OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
quorate_add_tests(auth GRPC_PCH TIMEOUT 400 LIBRARIES OpenSSL::SSL OpenSSL::Crypto quorate_host quorate_test_server
  DEPENDS quorate_node auth-directory)
target_sources(test_auth PRIVATE ../e2e/ctl_script.cc ../tls/pki.cc)
