add_executable(transport_bench EXCLUDE_FROM_ALL
  transport_bench.cc ${PROJECT_SOURCE_DIR}/tests/support/transport/peers.cc)
target_link_libraries(transport_bench PRIVATE quorate_test_support)
target_compile_definitions(transport_bench PRIVATE QUORATE_BINARY_DIR="${PROJECT_BINARY_DIR}")
add_dependencies(transport_bench transport-grpc transport-tcp)
