quorate_add_tests(host_config WAITS TIMEOUT 700
  LIBRARIES quorate_host DEPENDS quorate_node quorate_tools storage-throwing)
quorate_add_test_job(host_config.defaults 300 python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/defaults_test.py
  ${PROJECT_BINARY_DIR}/bin)

# Soak step 52 builds this file in a project of its own. Here it gets a compile command, for the linter.
add_executable(fetching_project_put EXCLUDE_FROM_ALL testdata/fetching-project/put.cc)
target_link_libraries(fetching_project_put PRIVATE Quorate::client)
