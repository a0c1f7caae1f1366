add_executable(engine_bench EXCLUDE_FROM_ALL engine_bench.cc)
target_link_libraries(engine_bench PRIVATE quorate_test_support)
target_compile_definitions(engine_bench PRIVATE QUORATE_BINARY_DIR="${PROJECT_BINARY_DIR}")
add_dependencies(engine_bench storage-memory storage-rocksdb storage-leveldb storage-lmdb)
