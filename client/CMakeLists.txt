# The client library (docs/develop/client.md), installed as the component "client".
#   quorate_client_proto  the messages of etcd's API: "quorate/client/proto/rpc.pb.h", or "rpc.pb.h" in this tree
#   quorate_client        the library, with the messages
quorate_part(client LIBRARY)
quorate_need_package(OpenSSL 3)
find_program(QUORATE_PROTOC protoc)
quorate_need("the program protoc" QUORATE_PROTOC)
# Not by pkg-config: CMake would ask it twenty times, and it takes seconds to walk all that Debian's grpc++ needs.
# It finds Protobuf in the way that it was built for. A search of ours before it would define the targets twice.
quorate_need_package(gRPC CONFIG GLOBAL)
if(NOT TARGET protobuf::libprotobuf)
  quorate_need_package(Protobuf GLOBAL)
endif()
# It asks for -pthread by way of re2, with which the tests' precompiled header would not fit. Debian's libc needs none.
if(PROJECT_IS_TOP_LEVEL AND TARGET re2::re2)
  set_property(TARGET re2::re2 PROPERTY INTERFACE_COMPILE_OPTIONS "")
endif()

# Protobuf aborts a program that has two files of one name, so ours are registered under this folder.
set(folder quorate/client/proto)
set(generated ${CMAKE_CURRENT_BINARY_DIR}/generated)
file(MAKE_DIRECTORY ${generated}/${folder})
file(GLOB protos CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/proto/*.proto)
list(TRANSFORM protos REPLACE "^.*/(.*)\\.proto$" "${generated}/${folder}/\\1.pb.cc" OUTPUT_VARIABLE proto_sources)
list(TRANSFORM proto_sources REPLACE "\\.cc$" ".h" OUTPUT_VARIABLE proto_headers)
add_custom_command(OUTPUT ${proto_sources} ${proto_headers}
  COMMAND protobuf::protoc -I${folder}=${CMAKE_CURRENT_SOURCE_DIR}/proto --cpp_out=${generated} ${protos}
  DEPENDS ${protos} VERBATIM)

add_library(quorate_client_proto STATIC ${proto_sources})
target_include_directories(quorate_client_proto SYSTEM PUBLIC
  $<BUILD_INTERFACE:${generated}> $<BUILD_INTERFACE:${generated}/${folder}>)
target_link_libraries(quorate_client_proto PUBLIC protobuf::libprotobuf)
target_compile_options(quorate_client_proto PRIVATE -w)
quorate_optimise_less(quorate_client_proto)

file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/src/*.cc)
add_library(quorate_client STATIC ${sources} $<TARGET_OBJECTS:quorate_x509>)
target_include_directories(quorate_client PUBLIC $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/include>
  PRIVATE ${PROJECT_SOURCE_DIR})
target_compile_features(quorate_client PUBLIC cxx_std_20)
target_link_libraries(quorate_client PUBLIC quorate_client_proto
  PRIVATE OpenSSL::SSL OpenSSL::Crypto gRPC::grpc++ Threads::Threads)
if(gRPC_VERSION VERSION_GREATER_EQUAL 1.65)  # see src/channel.cc
  target_link_libraries(quorate_client PRIVATE absl::log_globals absl::log_initialize absl::log_sink_registry)
  # Otherwise Abseil's headers call functions that its release builds lack. The client has no assert().
  target_compile_definitions(quorate_client PRIVATE NDEBUG)
  # The replacements of these TLS options are missing in older versions.
  target_compile_options(quorate_client PRIVATE -Wno-deprecated-declarations)
endif()
add_library(Quorate::client ALIAS quorate_client)
add_library(Quorate::client_proto ALIAS quorate_client_proto)
if(PROJECT_IS_TOP_LEVEL)
  add_dependencies(quorate_tools quorate_client)
endif()

set(package ${CMAKE_INSTALL_LIBDIR}/cmake/QuorateClient)
set_target_properties(quorate_client PROPERTIES EXPORT_NAME client)
set_target_properties(quorate_client_proto PROPERTIES EXPORT_NAME client_proto)
install(TARGETS quorate_client quorate_client_proto EXPORT QuorateClientTargets
  ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT client INCLUDES DESTINATION include)
install(EXPORT QuorateClientTargets NAMESPACE Quorate:: DESTINATION ${package} COMPONENT client)
install(DIRECTORY include/quorate DESTINATION include COMPONENT client)
install(FILES ${proto_headers} DESTINATION include/${folder} COMPONENT client)
include(CMakePackageConfigHelpers)
write_basic_package_version_file(QuorateClientConfigVersion.cmake COMPATIBILITY AnyNewerVersion)
install(FILES QuorateClientConfig.cmake ${CMAKE_CURRENT_BINARY_DIR}/QuorateClientConfigVersion.cmake
  DESTINATION ${package} COMPONENT client)
