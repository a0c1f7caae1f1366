quorate_add_tests(sdk TIMEOUT 400 DEPENDS quorate_node quorate-plugin-check)
target_compile_definitions(test_sdk PRIVATE QUORATE_CMAKE="${CMAKE_COMMAND}")
