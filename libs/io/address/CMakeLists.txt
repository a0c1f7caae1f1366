# Socket addresses and host names.
target_link_libraries(quorate_io_address PUBLIC quorate_io_loop PRIVATE resolv)
