# quoratectl's ls, export, import, access, --prune and put --ttl, against Quorate and etcd. The tests are in Python.
add_custom_target(test_keys ALL)
add_dependencies(test_keys quorate_node quoratectl)
foreach(name access commands files)
  quorate_add_test_job(keys.${name} 600 python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py ${PROJECT_BINARY_DIR})
endforeach()
