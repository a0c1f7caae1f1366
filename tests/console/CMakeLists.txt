# The console's checks and tests are in TypeScript, beside its sources. They need no C++ of their own.
add_custom_target(test_console ALL)
add_dependencies(test_console quorate_node quoratectl)
add_test(NAME console COMMAND ${QUORATE_TEST_LAUNCHER} ${PROJECT_SOURCE_DIR}/console/check ${PROJECT_BINARY_DIR})
math(EXPR timeout "600 * ${QUORATE_TIMEOUT_FACTOR}")
set_tests_properties(console PROPERTIES TIMEOUT ${timeout} ENVIRONMENT "${QUORATE_TEST_ENVIRONMENT}")
