quorate_add_tests(v2 WAITS TIMEOUT 300 DEPENDS quorate_node storage-memory transport-grpc)
