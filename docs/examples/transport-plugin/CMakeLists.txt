cmake_minimum_required(VERSION 3.17)
project(transport-frames CXX)

find_package(QuorateSDK REQUIRED)
quorate_add_plugin(transport-frames SOURCES plugin.cc)

enable_testing()
add_test(NAME contracts COMMAND QuorateSDK::plugin-check transport $<TARGET_FILE:transport-frames>)
