# quoratectl under ETCDCTL_API=2: compared with etcdctl 3.4, and against servers that fail.
find_package(OpenSSL REQUIRED)
quorate_add_tests(ctl_v2 TIMEOUT 600 LIBRARIES quorate_test_server OpenSSL::SSL quorate_ctl
  DEPENDS quorate_node quoratectl)
target_sources(test_ctl_v2 PRIVATE ../tls/pki.cc ../cluster_e2e/cluster.cc)
