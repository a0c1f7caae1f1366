find_package(nlohmann_json 3 REQUIRED)
quorate_add_tests(bench_tool TIMEOUT 300 LIBRARIES quorate_bench nlohmann_json::nlohmann_json
  DEPENDS quorate_node quorate-bench)
