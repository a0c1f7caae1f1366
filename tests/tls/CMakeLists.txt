find_package(OpenSSL 3 REQUIRED)
quorate_add_plugin(auth-sample SOURCES sample/plugin.cc NO_INSTALL OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
quorate_add_test_library(quorate_test_pki SOURCES arrangements.cc pki.cc LIBRARIES OpenSSL::SSL OpenSSL::Crypto)
quorate_add_tests(tls WAITS TIMEOUT 300 LIBRARIES OpenSSL::SSL OpenSSL::Crypto quorate_host quorate_test_server
  DEPENDS quorate_node quoratectl auth-sample
  SMALL_MACHINE LARGE_MACHINE *TlsCluster.* TlsServer.*)
