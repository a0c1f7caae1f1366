# Real processes with slow and hung disks, bad links, proxies and heavy clients.
add_library(slow_disk MODULE preload/slow_disk.cc)
target_link_libraries(slow_disk PRIVATE ${CMAKE_DL_LIBS})
target_compile_options(slow_disk PRIVATE -fno-sanitize=all)
target_link_options(slow_disk PRIVATE -fno-sanitize=all)
quorate_add_tests(faults WAITS SHARDS 3 GRPC_PCH TIMEOUT 900 LIBRARIES quorate_test_cluster
  DEPENDS quorate_node quoratectl quorate-bench slow_disk)
target_link_libraries(test_faults PRIVATE quorate_test_link)
