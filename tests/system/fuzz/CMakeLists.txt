# One file <name>_target.cc per target. All of them are in test_fuzz; with clang and -DQUORATE_FUZZ=ON each is also a
# program of its own, bin/fuzz_<name>, which libFuzzer drives (scripts/soak.d/10-fuzz).
find_package(OpenSSL 3 REQUIRED)
set(libraries quorate_test_mvcc quorate_test_raft quorate_test_transport quorate_test_pki quorate_x509
  OpenSSL::Crypto ${QUORATE_ZSTD} ${QUORATE_CJOSE} ${QUORATE_JANSSON})

# What targets share with the tests of their parts. The host's reader of descriptors is compiled in: all of the host
# would be a great deal to instrument for it.
set(shared target.cc ../../plugins/transport/raw_tcp.cc
  ../../../plugins/auth-oidc/claims.cc ../../../plugins/auth-oidc/options.cc ../../../plugins/auth-oidc/token.cc
  ../../../libs/loader/loader_elf.cc ../../../libs/loader/loader_refusals.cc
  ../../../tools/ctl/archive/object.cc)
list(TRANSFORM shared PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/)

quorate_add_tests(fuzz TIMEOUT 200 LIBRARIES ${libraries} DEPENDS transport-grpc transport-http transport-tcp)
list(REMOVE_ITEM shared ${CMAKE_CURRENT_SOURCE_DIR}/target.cc)
target_sources(test_fuzz PRIVATE ${shared})
target_include_directories(test_fuzz PRIVATE ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/plugins)

if(QUORATE_FUZZ)
  add_library(fuzz_shared STATIC EXCLUDE_FROM_ALL target.cc libfuzzer/main.cc ${shared})
  target_include_directories(fuzz_shared PUBLIC ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/plugins)
  target_compile_definitions(fuzz_shared PUBLIC QUORATE_BINARY_DIR="${PROJECT_BINARY_DIR}")
  target_link_libraries(fuzz_shared PUBLIC quorate_test_support ${libraries})
  target_link_options(fuzz_shared INTERFACE -fsanitize=fuzzer -rdynamic)
  add_custom_target(quorate_fuzzers)
  file(GLOB targets CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*_target.cc)
  foreach(file ${targets})
    get_filename_component(name ${file} NAME_WE)
    string(REPLACE "_target" "" name ${name})
    add_executable(fuzz_${name} EXCLUDE_FROM_ALL ${file})
    target_link_libraries(fuzz_${name} PRIVATE fuzz_shared)
    add_dependencies(quorate_fuzzers fuzz_${name})
  endforeach()
  add_dependencies(quorate_fuzzers transport-grpc transport-http transport-tcp)
endif()
