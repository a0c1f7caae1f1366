# Plugins with a deliberate fault, which quorate-plugin-check must find.
set(folder ${CMAKE_CURRENT_BINARY_DIR}/plugins)
add_library(broken_engine OBJECT broken/engine.cc)
target_link_libraries(broken_engine PRIVATE quorate_sdk)
set(broken "")
foreach(fault sound loses tears unordered direct)
  quorate_add_plugin(storage-${fault} NO_INSTALL OUTPUT_DIRECTORY ${folder}
    SOURCES broken/descriptor.cc LIBRARIES broken_engine)
  target_compile_definitions(storage-${fault} PRIVATE FAULT="${fault}")
  list(APPEND broken storage-${fault})
endforeach()
quorate_add_plugin(transport-lines NO_INSTALL OUTPUT_DIRECTORY ${folder} SOURCES broken/lines.cc)
# Their option `fault` selects a bug. Most of these were written from the SDK's headers, without the checker.
find_package(OpenSSL 3 REQUIRED)
foreach(kind storage transport auth)
  quorate_add_plugin(${kind}-planted NO_INSTALL OUTPUT_DIRECTORY ${folder} SOURCES planted/${kind}.cc)
  list(APPEND broken ${kind}-planted)
endforeach()
target_link_libraries(auth-planted PRIVATE OpenSSL::Crypto)
quorate_add_plugin(storage-simple NO_INSTALL OUTPUT_DIRECTORY ${folder} SOURCES planted/simple.cc)
quorate_add_plugin(auth-watched NO_INSTALL OUTPUT_DIRECTORY ${folder} SOURCES planted/watched_auth.cc)

quorate_add_tests(conformance WAITS SHARDS 2 TIMEOUT 600 LIBRARIES quorate_check ${CMAKE_DL_LIBS}
  DEPENDS quorate_node quorate-plugin-check transport-lines auth-sound auth-watched storage-simple ${broken})
set_property(SOURCE library_versions_test.cc PROPERTY COMPILE_DEFINITIONS QUORATE_CMAKE="${CMAKE_COMMAND}")
# To write tables as earlier releases did.
target_link_libraries(test_conformance PRIVATE ${LEVELDB_LIBRARY})
target_include_directories(test_conformance SYSTEM PRIVATE ${LEVELDB_INCLUDE})
