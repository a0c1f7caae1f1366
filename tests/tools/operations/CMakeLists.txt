# What `status`, the alerts, the log and a support bundle report, the errors that clients get, and quoratectl's commands
# for members and backups. The tests are in Python.
add_custom_target(test_operations ALL)
add_dependencies(test_operations quorate_node quoratectl)
foreach(name alerts bundle certificates client_errors lock log_phrases members roles settings unused_input)
  quorate_add_test_job(operations.${name} 600
    python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py ${PROJECT_BINARY_DIR})
endforeach()
