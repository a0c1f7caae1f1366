file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
add_library(quorate_test_support STATIC ${sources})
target_include_directories(quorate_test_support PUBLIC ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(quorate_test_support PUBLIC quorate_fault_files quorate_io_bridge GTest::gtest GTest::gmock)
# Where the plugins are that a NodeRig and a ClusterRig load.
target_compile_definitions(quorate_test_support PRIVATE QUORATE_BINARY_DIR="${PROJECT_BINARY_DIR}")
set_property(SOURCE case_selection.cc
  PROPERTY COMPILE_DEFINITIONS QUORATE_SOAK_CASES="${PROJECT_SOURCE_DIR}/tests/soak-cases.txt")

set(test_headers <chrono> <deque> <filesystem> <fstream> <mutex> <random> <thread> <gtest/gtest.h>)

# The precompiled header of every test. It belongs to an executable because it must be built with the very flags of
# its users (-fPIE, not a library's -fPIC).
if(QUORATE_PCH)
  add_executable(quorate_test_pch EXCLUDE_FROM_ALL pch/empty.cc)
  target_link_libraries(quorate_test_pch PRIVATE quorate_test_support)
  target_precompile_headers(quorate_test_pch PRIVATE ${QUORATE_PCH_HEADERS} ${test_headers})
endif()

# The API as protobuf and gRPC see it, for tests to compare with and to call a node as any client would.
#   quorate_test_proto  the messages             #include "rpc.pb.h"
#   quorate_test_grpc   and the services' clients #include "rpc.grpc.pb.h"
add_library(quorate_test_proto INTERFACE)
target_link_libraries(quorate_test_proto INTERFACE quorate_client_proto)

find_program(QUORATE_GRPC_CPP_PLUGIN grpc_cpp_plugin REQUIRED)
set(proto_dir ${PROJECT_SOURCE_DIR}/client/proto)
set(proto_out ${CMAKE_CURRENT_BINARY_DIR}/stubs)
set(stubs ${proto_out}/quorate/client/proto)
file(MAKE_DIRECTORY ${stubs})
file(GLOB protos CONFIGURE_DEPENDS ${proto_dir}/*.proto)
list(TRANSFORM protos REPLACE "^.*/(.*)\\.proto$" "${stubs}/\\1.grpc.pb.cc" OUTPUT_VARIABLE grpc_sources)
list(TRANSFORM grpc_sources REPLACE "\\.cc$" ".h" OUTPUT_VARIABLE grpc_headers)
add_custom_command(OUTPUT ${grpc_sources} ${grpc_headers}
  COMMAND protobuf::protoc -Iquorate/client/proto=${proto_dir} --grpc_out=${proto_out}
          --plugin=protoc-gen-grpc=${QUORATE_GRPC_CPP_PLUGIN} ${protos}
  DEPENDS ${protos} VERBATIM)

add_library(quorate_test_grpc STATIC EXCLUDE_FROM_ALL ${grpc_sources})
set_target_properties(quorate_test_grpc PROPERTIES UNITY_BUILD ${QUORATE_UNITY} UNITY_BUILD_BATCH_SIZE 0)
target_include_directories(quorate_test_grpc SYSTEM PUBLIC ${proto_out} ${stubs})
target_link_libraries(quorate_test_grpc PUBLIC quorate_test_proto gRPC::grpc++)
target_compile_options(quorate_test_grpc PRIVATE -w -O0 -U_FORTIFY_SOURCE)

# Servers as processes, ours and etcd's, and clients of theirs: support/process_server/
file(GLOB server_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/process_server/*.cc)
add_library(quorate_test_server STATIC EXCLUDE_FROM_ALL ${server_sources})
target_link_libraries(quorate_test_server PUBLIC quorate_test_support quorate_test_grpc)

# grpc++ and the stubs take most of the compile time of the tests that call a server.
if(QUORATE_PCH)
  add_executable(quorate_test_grpc_pch EXCLUDE_FROM_ALL pch/empty.cc)
  target_link_libraries(quorate_test_grpc_pch PRIVATE quorate_test_support quorate_test_grpc)
  target_compile_options(quorate_test_grpc_pch PRIVATE -O0 -U_FORTIFY_SOURCE)
  target_precompile_headers(quorate_test_grpc_pch PRIVATE
    ${QUORATE_PCH_HEADERS} ${test_headers} <grpcpp/grpcpp.h> <rpc.grpc.pb.h>)
endif()
quorate_compile_as_test(quorate_test_server GRPC_PCH)

# Random sequences of requests: support/requests/
add_library(quorate_test_requests STATIC EXCLUDE_FROM_ALL requests/generator.cc)
target_link_libraries(quorate_test_requests PUBLIC quorate_test_support quorate_test_grpc)
quorate_compile_as_test(quorate_test_requests GRPC_PCH)

# What several folders use of one part of the product.
find_package(OpenSSL 3 REQUIRED)
find_package(PkgConfig REQUIRED)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)
quorate_add_test_library(quorate_test_history OPTIMISED SOURCES cluster/history.cc)
quorate_add_test_library(quorate_test_cluster GRPC_PCH
  SOURCES cluster/cluster.cc cluster/cluster_script.cc cluster/load.cc
  LIBRARIES quorate_test_history quorate_test_server)
quorate_add_test_library(quorate_test_clients GRPC_PCH SOURCES e2e/ctl_script.cc e2e/raw_client.cc
  LIBRARIES quorate_test_server)
quorate_add_test_library(quorate_test_link SOURCES faults/bad_link.cc)
quorate_add_test_library(quorate_test_mvcc SOURCES mvcc/fault_engine.cc mvcc/model.cc)
quorate_add_test_library(quorate_test_raft OPTIMISED SOURCES raft/invariants.cc raft/node.cc)
quorate_add_test_library(quorate_test_sites OPTIMISED SOURCES sim/sites.cc)
quorate_add_test_library(quorate_test_pki SOURCES tls/arrangements.cc tls/pki.cc
  LIBRARIES OpenSSL::SSL OpenSSL::Crypto)
quorate_add_test_library(quorate_test_transport
  SOURCES transport/conversation.cc transport/peers.cc transport/raw_http2.cc LIBRARIES PkgConfig::NGHTTP2)
