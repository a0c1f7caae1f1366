# Runs the core on a member's data without a server.
target_link_libraries(quorate_offline PUBLIC quorate_process)
quorate_optimise_less(quorate_offline)
