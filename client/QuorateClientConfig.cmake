# find_package(QuorateClient) defines the target Quorate::client.
include(CMakeFindDependencyMacro)
find_dependency(Threads)
find_dependency(OpenSSL 3)
find_dependency(gRPC CONFIG)
if(NOT TARGET protobuf::libprotobuf)
  find_dependency(Protobuf)
endif()
include(${CMAKE_CURRENT_LIST_DIR}/QuorateClientTargets.cmake)
