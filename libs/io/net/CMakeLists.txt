# Sockets, and the connections on them.
target_link_libraries(quorate_io_net PUBLIC quorate_io_address quorate_io_bridge)
