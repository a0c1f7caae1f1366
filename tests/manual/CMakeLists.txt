# The tutorial's commands, run from its page. The test is in Python, and needs no C++ of its own.
add_custom_target(test_manual ALL)
add_dependencies(test_manual quorate_node quoratectl)
quorate_add_test_job(manual 300 python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/tutorial_test.py ${PROJECT_BINARY_DIR}/bin)
