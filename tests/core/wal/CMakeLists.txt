quorate_add_tests(wal)
