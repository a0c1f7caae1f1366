# Who causes the load, and limits: the counters alone, a cluster on virtual time, and the real programs.
quorate_add_tests(load WAITS TIMEOUT 400 LIBRARIES quorate_settings DEPENDS quorate_node quoratectl)
