quorate_add_tests(v2 TIMEOUT 300 DEPENDS quorate_node storage-memory transport-grpc)
