set(QUORATE_TIMEOUT_FACTOR 1 CACHE STRING "Multiplies the time limits of all test folders (./dev soak sets it)")

find_program(QUORATE_GOLD ld.gold)

# quorate_add_test_job(<folder>[.<part>] <seconds> <command>...): one ctest, labelled with its folder.
function(quorate_add_test_job name seconds)
  if(QUORATE_SANITIZE)
    math(EXPR seconds "${seconds} * 5")
  else()  # A limit only ends a hang, and a shared machine can be three times as slow as usual.
    math(EXPR seconds "${seconds} * 3")
  endif()
  math(EXPR seconds "${seconds} * ${QUORATE_TIMEOUT_FACTOR}")
  string(REGEX REPLACE "\\..*" "" folder ${name})
  add_test(NAME ${name} COMMAND ${PROJECT_SOURCE_DIR}/scripts/test-job ${name} ${QUORATE_TEST_LAUNCHER} ${ARGN})
  # The longest jobs start first, and before them those that have not been measured.
  file(STRINGS ${PROJECT_SOURCE_DIR}/tests/job-costs.txt cost REGEX "^${name} ")
  string(REGEX REPLACE ".* " "" cost "${cost}")
  if(cost STREQUAL "")
    set(cost 10000)
  endif()
  set_tests_properties(${name} PROPERTIES
    LABELS ${folder} TIMEOUT ${seconds} COST ${cost} ENVIRONMENT "${QUORATE_TEST_ENVIRONMENT}")
endfunction()

# quorate_compile_as_test(<target> [OPTIMISED] [GRPC_PCH])
#
# Test code is compiled with -Og, which takes a third less time; OPTIMISED is for code in which a test spends its
# run time. GRPC_PCH: most of the files include grpc++. Such tests only drive other processes, and get -O0.
function(quorate_compile_as_test target)
  if(GRPC_PCH IN_LIST ARGN)
    target_compile_options(${target} PRIVATE -O0 -U_FORTIFY_SOURCE)
  elseif(NOT OPTIMISED IN_LIST ARGN)
    target_compile_options(${target} PRIVATE -Og)
  endif()
  target_compile_options(${target} PRIVATE -fPIE)  # also in a library, to fit the precompiled header
  if(QUORATE_PCH AND GRPC_PCH IN_LIST ARGN)
    target_precompile_headers(${target} REUSE_FROM quorate_test_grpc_pch)
  elseif(QUORATE_PCH)
    target_precompile_headers(${target} REUSE_FROM quorate_test_pch)
  endif()
  target_compile_definitions(${target} PRIVATE
    QUORATE_SOURCE_DIR="${PROJECT_SOURCE_DIR}" QUORATE_BINARY_DIR="${PROJECT_BINARY_DIR}")
endfunction()

# quorate_add_test_library(<name> SOURCES a.cc ... [LIBRARIES lib ...] [OPTIMISED] [GRPC_PCH])
#
# Files of tests/support that only some folders link.
function(quorate_add_test_library name)
  cmake_parse_arguments(ARG "OPTIMISED;GRPC_PCH" "" "SOURCES;LIBRARIES" ${ARGN})
  add_library(${name} STATIC EXCLUDE_FROM_ALL ${ARG_SOURCES})
  target_link_libraries(${name} PUBLIC quorate_test_support ${ARG_LIBRARIES})
  quorate_compile_as_test(${name} ${ARGN})
endfunction()

# quorate_add_tests(<folder> [TIMEOUT seconds] [LIBRARIES lib ...] [DEPENDS target ...] [OPTIMISED] [GRPC_PCH]
#                   [WAITS] [SHARDS n] [ALONE pattern ...] [SMALL_MACHINE])
#
# One test binary from every .cc of the calling folder, and the jobs that run it. TIMEOUT applies to each job, and
# quorate_add_test_job multiplies it.
#   WAITS          the tests wait on a real clock; other folders yield the CPU to them, and get three times TIMEOUT
#   SHARDS         the cases are dealt out to so many jobs
#   ALONE          these cases measure time or memory, and run beside no other job
#   SMALL_MACHINE  every second shard runs as on 2 CPUs; otherwise servers are sized for 8 (scripts/test-job)
function(quorate_add_tests folder)
  cmake_parse_arguments(ARG "OPTIMISED;GRPC_PCH;WAITS;SMALL_MACHINE" "TIMEOUT;SHARDS"
    "LIBRARIES;DEPENDS;ALONE" ${ARGN})
  if(NOT ARG_TIMEOUT)
    set(ARG_TIMEOUT 300)
  endif()
  if(NOT ARG_SHARDS)
    set(ARG_SHARDS 1)
  endif()
  file(GLOB sources CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *.cc)
  add_executable(test_${folder} ${sources})
  target_link_libraries(test_${folder} PRIVATE quorate_test_support ${ARG_LIBRARIES})
  quorate_compile_as_test(test_${folder} ${ARGN})
  if(QUORATE_GOLD AND NOT CMAKE_CROSSCOMPILING)
    target_link_options(test_${folder} PRIVATE -fuse-ld=gold)
  endif()
  if(ARG_DEPENDS)
    add_dependencies(test_${folder} ${ARG_DEPENDS})
  endif()

  set(binary $<TARGET_FILE:test_${folder}>)
  if(NOT ARG_WAITS)
    list(PREPEND binary nice -n 5)
    math(EXPR ARG_TIMEOUT "${ARG_TIMEOUT} * 3")
  endif()
  list(JOIN ARG_ALONE ":" alone)
  set(jobs "")
  foreach(shard RANGE 1 ${ARG_SHARDS})
    set(job ${folder}.${shard})
    if(ARG_SMALL_MACHINE AND shard MATCHES "[02468]$")
      string(APPEND job -small-machine)
    endif()
    quorate_add_test_job(${job} ${ARG_TIMEOUT} ${binary} --except=${alone} --shard=${shard}/${ARG_SHARDS})
    list(APPEND jobs ${job})
  endforeach()
  if(NOT ARG_WAITS)
    set_property(TEST ${jobs} APPEND PROPERTY LABELS no-server)
    add_dependencies(quorate_quick_tests test_${folder})
  endif()
  if(QUORATE_SANITIZE)  # every test computes there
    set_tests_properties(${jobs} PROPERTIES PROCESSORS 2)
  endif()
  if(ARG_ALONE)
    quorate_add_test_job(${folder}.alone ${ARG_TIMEOUT} ${binary} --only=${alone})
    set_tests_properties(${folder}.alone PROPERTIES RUN_SERIAL ON COST 0)
  endif()
endfunction()

# quorate_add_benchmarks(<name> [LIBRARIES lib ...])
#
# bench_<name> from every .cc of the calling folder, with Google Benchmark. `./dev bench` builds and runs it; the
# ordinary build does not.
function(quorate_add_benchmarks name)
  cmake_parse_arguments(ARG "" "" "LIBRARIES" ${ARGN})
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
  add_executable(bench_${name} EXCLUDE_FROM_ALL ${sources})
  target_link_libraries(bench_${name} PRIVATE quorate_core benchmark::benchmark_main ${ARG_LIBRARIES})
  add_dependencies(quorate_benchmarks bench_${name})
endfunction()
