get_property(left_out GLOBAL PROPERTY QUORATE_LEFT_OUT)
quorate_part(tests OPTION QUORATE_TESTS)
quorate_need("every other part" NOT left_out)
quorate_need_package(GTest)
find_package(benchmark QUIET)
add_custom_target(quorate_benchmarks)
add_custom_target(quorate_quick_tests)
add_dependencies(quorate_quick_tests quorate_node)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS job-costs.txt)

# gcc 12 sees a string's own buffer overrun in operator+ (its bug 105651), in test after test, under three names.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 13)
  add_compile_options(-Wno-array-bounds -Wno-stringop-overflow -Wno-stringop-overread)
endif()

# From gcc 13 on, -O2 sets these and -Og does not, and a precompiled header is ignored unless both sides agree.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 13
   AND CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
  add_compile_options(-munroll-only-small-loops -mvzeroupper)
endif()

add_subdirectory(support)
# Every other folder with a CMakeLists.txt is one test binary, or (bench) one of benchmarks.
file(GLOB folders CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} */CMakeLists.txt */*/CMakeLists.txt)
list(FILTER folders EXCLUDE REGEX "^support/")
list(TRANSFORM folders REPLACE "/CMakeLists.txt$" "")
foreach(folder ${folders})
  add_subdirectory(${folder})
endforeach()

add_library(quorate_tsan_grpc_client OBJECT EXCLUDE_FROM_ALL support/tsan/grpc_client.cc)
if(QUORATE_SANITIZE MATCHES "thread")
  foreach(client quoratectl test_backup test_bystander test_cluster_e2e test_e2e test_faults test_standby_e2e
                 test_tools)
    target_link_libraries(${client} PRIVATE quorate_tsan_grpc_client)
  endforeach()
endif()
