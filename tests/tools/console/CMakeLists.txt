# The console's checks and tests are in TypeScript, beside its sources. They need no C++ of their own.
add_custom_target(test_console ALL)
add_dependencies(test_console quorate_node quoratectl)
set(check ${PROJECT_SOURCE_DIR}/console/check ${PROJECT_BINARY_DIR} test)
# `flood` measures time. In `outage` twelve pages poll at once, and with a small share of the CPU Playwright falls ever
# further behind their events.
set(alone flood,outage)
quorate_add_test_job(console 1500 env QUORATE_SKIP_SUITES=${alone} ${check})
quorate_add_test_job(console.alone 600 env QUORATE_SUITES=${alone} ${check})
set_tests_properties(console.alone PROPERTIES RUN_SERIAL ON COST 0)
