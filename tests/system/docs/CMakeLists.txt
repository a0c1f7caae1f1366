# The manual's site and its generated pages. The tests are in Python.
add_custom_target(test_docs ALL)
add_dependencies(test_docs quoratectl)
quorate_add_test_job(docs 300 python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/site_test.py ${PROJECT_BINARY_DIR})
quorate_add_test_job(docs.performance 60 python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/performance_test.py)
