# The server as a process under attack, with what it costs it. Alone: it measures memory and latency.
set(node "")
if(TARGET quorate_node)
  set(node quorate_node)
endif()
quorate_add_tests(attack GRPC_PCH SERIAL TIMEOUT 900 LIBRARIES quorate_test_server DEPENDS ${node})
target_sources(test_attack PRIVATE ${PROJECT_SOURCE_DIR}/tests/e2e/raw_client.cc)
