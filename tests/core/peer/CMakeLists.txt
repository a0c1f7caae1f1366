quorate_add_tests(peer DEPENDS transport-grpc)
