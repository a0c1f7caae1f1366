# Snapshots, restore and import: the file formats in this process, and whole procedures with a real etcd.
find_package(OpenSSL REQUIRED)
quorate_add_tests(backup GRPC_PCH TIMEOUT 600 LIBRARIES quorate_test_server OpenSSL::Crypto
  DEPENDS quorate_node quoratectl)
target_sources(test_backup PRIVATE ../cluster_e2e/cluster.cc)
