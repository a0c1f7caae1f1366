# Sockets, and the connections on them.
target_link_libraries(quorate_host_net PUBLIC quorate_host_address quorate_host_bridge)
