# The server as a process under attack, with what it costs it.
quorate_add_tests(attack WAITS SHARDS 4 GRPC_PCH TIMEOUT 900 LIBRARIES quorate_test_server DEPENDS quorate_node
  SMALL_MACHINE)
target_link_libraries(test_attack PRIVATE quorate_test_clients)
