# Socket addresses and host names.
target_link_libraries(quorate_host_address PUBLIC quorate_host_loop)
