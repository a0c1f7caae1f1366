# The process's surroundings: signals, systemd, the service user and its folders.
target_link_libraries(quorate_process PUBLIC quorate_settings)
quorate_optimise_less(quorate_process)
