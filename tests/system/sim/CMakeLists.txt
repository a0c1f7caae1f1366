quorate_add_tests(sim OPTIMISED SHARDS 2 TIMEOUT 2000 DEPENDS storage-memory transport-grpc transport-tcp)
# Plugins shall see the clock of no_clocks.cc, and the memory of heap.cc.
foreach(name clock_gettime gettimeofday time getrandom _Znwm _ZdlPv _ZdlPvm)
  target_link_options(test_sim PRIVATE LINKER:--export-dynamic-symbol=${name})
endforeach()
target_link_libraries(test_sim PRIVATE quorate_test_raft quorate_test_sites)
