quorate_add_tests(host WAITS SHARDS 2 TIMEOUT 180 LIBRARIES quorate_host quorate_test_server DEPENDS quorate_node
  SMALL_MACHINE)
