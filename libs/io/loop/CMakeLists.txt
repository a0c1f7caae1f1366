# The event loop and its worker threads.
target_link_libraries(quorate_io_loop PUBLIC quorate_io_log)
