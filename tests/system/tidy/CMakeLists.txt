quorate_add_tests(tidy TIMEOUT 120)
quorate_add_test_job(tidy.mutants 120 python3 -B ${PROJECT_SOURCE_DIR}/tests/mutants/patches_test.py)
quorate_add_test_job(tidy.soak 60 python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/soak_test.py)
set_property(TEST tidy.mutants tidy.soak APPEND PROPERTY LABELS no-server)
