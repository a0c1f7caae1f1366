if(benchmark_FOUND)
  quorate_add_benchmarks(micro LIBRARIES quorate_test_support)
endif()
add_subdirectory(transport)
