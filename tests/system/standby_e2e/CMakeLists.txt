# A source and its standby as processes, with TLS and users.
find_package(OpenSSL 3 REQUIRED)
quorate_add_tests(standby_e2e WAITS SHARDS 2 GRPC_PCH TIMEOUT 600
  LIBRARIES quorate_test_server quorate_client OpenSSL::SSL OpenSSL::Crypto quorate_host
  DEPENDS quorate_node quoratectl quorate-bench)
target_link_libraries(test_standby_e2e PRIVATE quorate_test_cluster quorate_test_pki)
