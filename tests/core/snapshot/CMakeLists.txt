quorate_add_tests(snapshot TIMEOUT 300 DEPENDS storage-memory storage-rocksdb storage-leveldb)
