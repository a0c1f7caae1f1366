quorate_add_tests(auth DEPENDS storage-memory transport-grpc)
