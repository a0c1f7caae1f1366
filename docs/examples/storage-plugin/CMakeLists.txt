cmake_minimum_required(VERSION 3.17)
project(storage-map CXX)

find_package(QuorateSDK REQUIRED)
quorate_add_plugin(storage-map SOURCES plugin.cc)

enable_testing()
add_test(NAME contracts COMMAND QuorateSDK::plugin-check storage $<TARGET_FILE:storage-map>)
add_test(NAME restart COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/test.sh
  $<TARGET_FILE:QuorateSDK::quorate> $<TARGET_FILE:storage-map>)
