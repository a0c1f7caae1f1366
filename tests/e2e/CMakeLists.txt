# The server as a process, and a real etcd beside it.
quorate_add_test_library(quorate_test_clients GRPC_PCH SOURCES ctl_script.cc raw_client.cc
  LIBRARIES quorate_test_server)
quorate_add_tests(e2e WAITS SHARDS 3 GRPC_PCH TIMEOUT 900 LIBRARIES quorate_test_server DEPENDS quorate_node
  ALONE Start.* *LargeEntry.*
  LARGE_MACHINE *Behaviour.* BothTransports.* *Lifecycle.* *Scripts.OursAnswers* *Stop.* *RandomHistory.*)
