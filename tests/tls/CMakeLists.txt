find_package(OpenSSL 3 REQUIRED)
quorate_add_tests(tls TIMEOUT 300 LIBRARIES OpenSSL::SSL OpenSSL::Crypto quorate_host quorate_test_server
  DEPENDS quorate_node)
