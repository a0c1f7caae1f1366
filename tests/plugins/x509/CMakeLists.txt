quorate_add_tests(x509 TIMEOUT 120 LIBRARIES quorate_test_pki)
# Only this copy has the mutants: the plugin and the client library cannot see which one is enabled.
if(QUORATE_MUTANTS)
  get_target_property(sources quorate_x509 SOURCES)
  target_sources(test_x509 PRIVATE ${sources})
  target_compile_definitions(test_x509 PRIVATE QUORATE_MUTANTS)
else()
  target_link_libraries(test_x509 PRIVATE quorate_x509)
endif()
