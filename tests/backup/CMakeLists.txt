# Snapshots, restore, import and continuous backup: the formats in this process, and whole procedures.
find_package(OpenSSL REQUIRED)
quorate_add_tests(backup GRPC_PCH TIMEOUT 900
  LIBRARIES quorate_test_server OpenSSL::Crypto quorate_ctl quorate_client quorate_host
  DEPENDS quorate_node quoratectl quorate-bench)
target_sources(test_backup PRIVATE ../cluster_e2e/cluster.cc)
