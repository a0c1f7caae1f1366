quorate_add_tests(runtime)
