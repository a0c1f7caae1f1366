find_package(OpenSSL 3 REQUIRED)
quorate_add_plugin(auth-sample SOURCES sample/plugin.cc NO_INSTALL OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
quorate_add_tests(tls WAITS SHARDS 2 TIMEOUT 300
  LIBRARIES OpenSSL::SSL OpenSSL::Crypto quorate_host quorate_test_server
  DEPENDS quorate_node quoratectl auth-sample
  SMALL_MACHINE)
target_link_libraries(test_tls PRIVATE quorate_test_pki)
target_sources(test_tls PRIVATE ../../support/tsan/tls.cc)
target_sources(test_tls PRIVATE ../../../plugins/auth-tls/lifetime.cc ../../../plugins/auth-tls/seen_clients.cc
  ../../../plugins/auth-tls/trust_domains.cc)
target_link_libraries(test_tls PRIVATE quorate_x509)
