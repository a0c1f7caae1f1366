quorate_add_tests(unit)
