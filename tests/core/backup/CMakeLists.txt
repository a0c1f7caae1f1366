# Snapshots, restore, import and continuous backup: the formats in this process, and whole procedures.
find_package(OpenSSL REQUIRED)
quorate_add_tests(backup WAITS SHARDS 3 GRPC_PCH TIMEOUT 900
  LIBRARIES quorate_test_server OpenSSL::Crypto quorate_ctl quorate_client quorate_host
  DEPENDS quorate_node quoratectl quorate-bench)
target_link_libraries(test_backup PRIVATE quorate_test_cluster quorate_test_link quorate_test_pki)
