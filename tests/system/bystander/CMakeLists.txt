# An ordinary client of three real members, beside each disturbance of a table (disturbances.h).
quorate_add_tests(bystander WAITS SHARDS 2 GRPC_PCH TIMEOUT 900 LIBRARIES quorate_test_cluster quorate_test_clients
  DEPENDS quorate_node slow_disk)
