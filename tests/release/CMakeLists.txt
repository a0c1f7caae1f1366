# What the releases left behind keeps working, and files added since 0.1.0 are linted.
find_package(OpenSSL 3 REQUIRED)
quorate_add_tests(release GRPC_PCH TIMEOUT 600 LIBRARIES OpenSSL::SSL OpenSSL::Crypto quorate_host quorate_test_server
  DEPENDS quorate_node quoratectl)
target_sources(test_release PRIVATE ../cluster_e2e/cluster.cc ../cluster_e2e/history.cc ../cluster_e2e/load.cc
  ../tls/pki.cc)
