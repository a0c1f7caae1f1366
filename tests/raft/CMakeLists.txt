quorate_add_tests(raft OPTIMISED)
