# An ordinary client of three real members, beside each disturbance of a table (disturbances.h).
quorate_add_tests(bystander WAITS SHARDS 2 GRPC_PCH TIMEOUT 900 LIBRARIES quorate_test_cluster quorate_test_clients
  DEPENDS quorate_node slow_disk)
quorate_add_test_job(bystander.table 60 python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/table_test.py)
