# quoratectl, quorate-bench and `quorate gateway start`, as processes.
find_package(OpenSSL 3 REQUIRED)
find_package(nlohmann_json 3 REQUIRED)
quorate_add_tests(tools TIMEOUT 900
  LIBRARIES OpenSSL::SSL OpenSSL::Crypto nlohmann_json::nlohmann_json quorate_bench quorate_ctl quorate_test_server
            quorate_client quorate_command_line
  DEPENDS quorate_node quoratectl quorate-bench quorate-plugin-check)
target_sources(test_tools PRIVATE
  ../e2e/ctl_script.cc ../cluster_e2e/cluster.cc ../cluster_e2e/cluster_script.cc ../tls/pki.cc)
