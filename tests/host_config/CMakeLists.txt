quorate_add_tests(host_config WAITS TIMEOUT 700
  LIBRARIES quorate_host DEPENDS quorate_node quorate_tools storage-throwing)
