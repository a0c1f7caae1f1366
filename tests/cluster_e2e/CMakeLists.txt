# Clusters of real processes. Alone: it kills servers and measures how long writing stops.
set(node "")
if(TARGET quorate_node)
  set(node quorate_node)
endif()
quorate_add_tests(cluster_e2e GRPC_PCH SERIAL TIMEOUT 900 LIBRARIES quorate_test_server DEPENDS ${node})
