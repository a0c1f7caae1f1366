quorate_add_test_library(quorate_test_mvcc SOURCES fault_engine.cc model.cc)
quorate_add_tests(mvcc DEPENDS storage-memory)
# record_cache_test.cc plays a kernel with large pages.
target_link_options(test_mvcc PRIVATE -Wl,--wrap=munmap)
