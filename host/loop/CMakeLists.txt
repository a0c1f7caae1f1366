# The event loop and its worker threads.
target_link_libraries(quorate_host_loop PUBLIC quorate_host_log)
