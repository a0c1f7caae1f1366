# What the program does first, and its allocator.
target_link_libraries(quorate_host_process PUBLIC quorate_process)
quorate_optimise_less(quorate_host_process)
