quorate_add_tests(node TIMEOUT 300 DEPENDS storage-memory storage-rocksdb storage-leveldb)
