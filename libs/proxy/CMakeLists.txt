# `quorate gateway start`.
target_link_libraries(quorate_proxy PUBLIC quorate_io_net quorate_process)
