# `quorate gateway start`.
target_link_libraries(quorate_host_proxy PUBLIC quorate_host_net quorate_host_process)
