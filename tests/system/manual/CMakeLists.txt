# The tutorial's commands, run from its page. The test is in Python, and needs no C++ of its own.
add_custom_target(test_manual ALL)
add_dependencies(test_manual quorate_node quoratectl)
quorate_add_test_job(manual 300 python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/tutorial_test.py ${PROJECT_BINARY_DIR}/bin)

# The manual's procedures with an operator's slips. Their members load a policy, which no slip may turn off.
quorate_add_plugin(auth-freeze SOURCES ${PROJECT_SOURCE_DIR}/docs/examples/authorizer-plugin/plugin.cc
  NO_INSTALL OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
find_package(OpenSSL 3 REQUIRED)
find_package(SQLite3 3.37 REQUIRED)
quorate_add_plugin(auth-hmac SOURCES ${PROJECT_SOURCE_DIR}/docs/examples/token-plugin/plugin.cc
  LIBRARIES OpenSSL::Crypto NO_INSTALL OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
quorate_add_plugin(storage-sqlite SOURCES ${PROJECT_SOURCE_DIR}/docs/examples/sqlite-plugin/plugin.cc
  LIBRARIES SQLite::SQLite3 NO_INSTALL OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
foreach(clock late_clock hasty_clock)
  add_library(${clock} MODULE ${clock}.cc)
  set_target_properties(${clock} PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
  target_compile_options(${clock} PRIVATE -fno-sanitize=all)
endforeach()
add_dependencies(test_manual auth-freeze late_clock hasty_clock auth-file auth-planted storage-faulty quorate-bench
  auth-hmac storage-sqlite)
# Debian's Python has the library cryptography, which comes with ansible-core.
foreach(name playbook_plan playbook_slips playbook_members playbook_variables playbook_site playbook_limits
    playbook_users playbook_effects)
  quorate_add_test_job(manual.${name} 600 /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py
    ${PROJECT_BINARY_DIR})
endforeach()
foreach(name slips safeguards setup vendor spiffe paper steps sqlite recipes)
  quorate_add_test_job(manual.${name} 600 python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py ${PROJECT_BINARY_DIR})
endforeach()
