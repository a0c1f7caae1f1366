# The process's surroundings: signals, systemd, the allocator, the service user and its folders.
target_link_libraries(quorate_host_process PUBLIC quorate_host_config)
quorate_optimise_less(quorate_host_process)
