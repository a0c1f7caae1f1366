quorate_add_tests(monitoring TIMEOUT 300 DEPENDS quorate_node)
