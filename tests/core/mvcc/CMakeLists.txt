quorate_add_tests(mvcc DEPENDS storage-memory)
# record_cache_test.cc plays a kernel with large pages.
target_link_options(test_mvcc PRIVATE -Wl,--wrap=munmap)
target_link_libraries(test_mvcc PRIVATE quorate_test_mvcc)
