# A source and its standby on virtual time. tests/system/standby_e2e has real processes.
quorate_add_tests(standby OPTIMISED TIMEOUT 900 DEPENDS storage-memory transport-grpc)
target_link_libraries(test_standby PRIVATE quorate_test_history quorate_test_sites)
