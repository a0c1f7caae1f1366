quorate_add_tests(watch TIMEOUT 450 DEPENDS storage-memory storage-leveldb)
