# What is particular to storage-lmdb. The conformance suite covers the storage contract.
quorate_add_tests(lmdb LIBRARIES quorate_test_server ${CMAKE_DL_LIBS} DEPENDS quorate_node)
# LMDB does its own I/O, so the test replaces some of libc's functions.
set_target_properties(test_lmdb PROPERTIES ENABLE_EXPORTS ON)
