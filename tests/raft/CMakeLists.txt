quorate_add_test_library(quorate_test_raft OPTIMISED SOURCES node.cc)
quorate_add_tests(raft OPTIMISED)
