# quoratectl, quorate-bench and `quorate gateway start`, as processes.
find_package(OpenSSL 3 REQUIRED)
find_package(nlohmann_json 3 REQUIRED)
quorate_add_tests(tools WAITS SHARDS 4 GRPC_PCH TIMEOUT 900
  LIBRARIES OpenSSL::SSL OpenSSL::Crypto nlohmann_json::nlohmann_json quorate_bench quorate_ctl quorate_test_server
            quorate_client quorate_command_line quorate_tools_common
  DEPENDS quorate_node quoratectl quorate-bench quorate-plugin-check)
target_link_libraries(test_tools PRIVATE quorate_test_clients quorate_test_cluster quorate_test_pki)
