# `quorate gateway start` as a process: in front of plain sockets, and in front of a cluster.
quorate_add_tests(proxy TIMEOUT 300 DEPENDS quorate_node)
