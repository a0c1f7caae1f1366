quorate_add_tests(tidy TIMEOUT 120)
