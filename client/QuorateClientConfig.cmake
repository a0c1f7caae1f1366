# find_package(QuorateClient) defines the target Quorate::client.
include(CMakeFindDependencyMacro)
find_dependency(Threads)
find_dependency(Protobuf)
find_dependency(OpenSSL 3)
find_dependency(gRPC CONFIG)
include(${CMAKE_CURRENT_LIST_DIR}/QuorateClientTargets.cmake)
