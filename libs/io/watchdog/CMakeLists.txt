# Notices calls that hang.
target_link_libraries(quorate_io_watchdog PUBLIC quorate_io_loop)
