# Clusters of real processes.
quorate_add_test_library(quorate_test_history OPTIMISED SOURCES history.cc)
quorate_add_test_library(quorate_test_cluster GRPC_PCH SOURCES cluster.cc cluster_script.cc load.cc
  LIBRARIES quorate_test_history quorate_test_server)
quorate_add_tests(cluster_e2e WAITS SHARDS 3 GRPC_PCH TIMEOUT 900 LIBRARIES quorate_test_server DEPENDS quorate_node
  ALONE *LeaderLoss.*
  LARGE_MACHINE *Cluster.MembersOfDifferentKinds* *Cluster.RollingRestart* *Cluster.TheThreeDurable* *Faults.*)
