# What release 4f02aaf left behind keeps working, and files added since then are linted.
quorate_add_tests(release GRPC_PCH TIMEOUT 600 LIBRARIES quorate_test_server DEPENDS quorate_node)
target_sources(test_release PRIVATE ../cluster_e2e/cluster.cc ../cluster_e2e/history.cc ../cluster_e2e/load.cc)
