quorate_add_tests(lease TIMEOUT 60)
