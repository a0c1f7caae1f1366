# The console's checks and tests are in TypeScript, beside its sources. They need no C++ of their own.
add_custom_target(test_console ALL)
add_dependencies(test_console quorate_node quoratectl)
quorate_add_test_job(console 2400 ${PROJECT_SOURCE_DIR}/console/check ${PROJECT_BINARY_DIR} test)
