# Carries calls between the I/O threads and the loop. The simulator runs this too.
target_link_libraries(quorate_io_bridge PUBLIC quorate_core)
