quorate_add_tests(cluster DEPENDS storage-memory storage-rocksdb storage-leveldb transport-grpc transport-tcp)
