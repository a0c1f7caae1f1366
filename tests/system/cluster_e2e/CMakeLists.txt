# Clusters of real processes.
quorate_add_tests(cluster_e2e WAITS SHARDS 3 GRPC_PCH TIMEOUT 900 LIBRARIES quorate_test_server DEPENDS quorate_node
  ALONE *LeaderLoss.*)
target_link_libraries(test_cluster_e2e PRIVATE quorate_test_history quorate_test_cluster)
