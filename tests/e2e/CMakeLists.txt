# The server as a process, and a real etcd beside it. It runs alone: it starts servers, kills them and watches memory.
set(node "")
if(TARGET quorate_node)
  set(node quorate_node)
endif()
quorate_add_tests(e2e GRPC_PCH SERIAL TIMEOUT 900 LIBRARIES quorate_test_server DEPENDS ${node})
