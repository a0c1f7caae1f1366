# Notices calls that hang.
target_link_libraries(quorate_host_watchdog PUBLIC quorate_host_loop)
