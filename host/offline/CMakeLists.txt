# Migrates, restores, saves and defragments a member's data without a server.
target_link_libraries(quorate_host_offline PUBLIC quorate_host_plugins quorate_host_process)
quorate_optimise_less(quorate_host_offline)
