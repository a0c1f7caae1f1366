# The real server on a storage plugin that throws, hangs or returns nonsense.
quorate_add_plugin(storage-faulty SOURCES sample/plugin.cc LIBRARIES ${CMAKE_DL_LIBS}
  NO_INSTALL OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
target_compile_definitions(storage-faulty PRIVATE INNER_PLUGIN="$<TARGET_FILE:storage-lmdb>")
quorate_add_tests(storage_guard LIBRARIES quorate_test_server DEPENDS quorate_node storage-faulty)
