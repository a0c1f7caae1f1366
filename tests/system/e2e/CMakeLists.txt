# The server as a process, and a real etcd beside it.
quorate_add_tests(e2e WAITS SHARDS 3 GRPC_PCH TIMEOUT 900
  LIBRARIES quorate_test_server quorate_test_requests DEPENDS quorate_node
  ALONE Start.* *LargeEntry.*)
target_link_libraries(test_e2e PRIVATE quorate_test_clients)
