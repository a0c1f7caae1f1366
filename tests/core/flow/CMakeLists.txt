quorate_add_tests(flow TIMEOUT 60)
