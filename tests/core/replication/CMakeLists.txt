quorate_add_tests(replication TIMEOUT 120 DEPENDS storage-memory)
