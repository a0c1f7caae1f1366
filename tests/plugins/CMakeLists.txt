# auth-ldap, auth-oidc, storage-lmdb, the templates, and what the host does about a plugin that misbehaves.
find_package(OpenSSL 3 REQUIRED)
set(here NO_INSTALL OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
# The option `fault` of auth-sound selects a bug. The other two have theirs built in.
foreach(fault sound never-completes accepts-any-token)
  quorate_add_plugin(auth-${fault} SOURCES sample/faulty_auth.cc ${here})
  target_compile_definitions(auth-${fault} PRIVATE FAULT="${fault}")
endforeach()
quorate_add_plugin(auth-file SOURCES ${PROJECT_SOURCE_DIR}/docs/examples/auth-plugin/plugin.cc
  LIBRARIES crypt OpenSSL::Crypto ${here})
# The tests build these from an installed prefix. Here they are only known to the linter.
set(examples ${PROJECT_SOURCE_DIR}/docs/examples)
add_library(quorate_examples OBJECT EXCLUDE_FROM_ALL
  ${examples}/authorizer-plugin/plugin.cc ${examples}/bbolt-plugin/plugin.cc ${examples}/raft-counter/counter.cc
  ${examples}/transport-plugin/plugin.cc)
target_link_libraries(quorate_examples PRIVATE quorate_sdk quorate_raft)
quorate_add_plugin(storage-faulty SOURCES sample/faulty_storage.cc LIBRARIES ${CMAKE_DL_LIBS} ${here})
target_compile_definitions(storage-faulty PRIVATE INNER_PLUGIN="$<TARGET_FILE:storage-lmdb>")

quorate_add_tests(plugins WAITS SHARDS 2 TIMEOUT 900
  LIBRARIES OpenSSL::SSL OpenSSL::Crypto quorate_host quorate_test_server ${CMAKE_DL_LIBS}
  DEPENDS quorate_node quoratectl quorate-plugin-check auth-sound auth-never-completes auth-accepts-any-token
          auth-file storage-faulty quorate_raft)
target_link_libraries(test_plugins PRIVATE quorate_test_pki)
set_property(SOURCE templates_test.cc PROPERTY COMPILE_DEFINITIONS QUORATE_CMAKE="${CMAKE_COMMAND}")
# LMDB does its own I/O, so lmdb_engine_test.cc replaces some of libc's functions.
set_target_properties(test_plugins PROPERTIES ENABLE_EXPORTS ON)
