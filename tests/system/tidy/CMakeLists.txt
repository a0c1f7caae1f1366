quorate_add_tests(tidy TIMEOUT 120)
quorate_add_test_job(tidy.mutants 120 python3 -B ${PROJECT_SOURCE_DIR}/tests/mutants/patches_test.py)
set_property(TEST tidy.mutants APPEND PROPERTY LABELS no-server)
