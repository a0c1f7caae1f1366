quorate_add_tests(host_config WAITS TIMEOUT 700
  LIBRARIES quorate_host DEPENDS quorate_node quorate_tools storage-throwing)

# Soak step 52 builds this file in a project of its own. Here it gets a compile command, for the linter.
add_executable(fetching_project_put EXCLUDE_FROM_ALL testdata/fetching-project/put.cc)
target_link_libraries(fetching_project_put PRIVATE Quorate::client)
