quorate_add_tests(server TIMEOUT 120)
