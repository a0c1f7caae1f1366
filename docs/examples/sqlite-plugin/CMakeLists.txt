cmake_minimum_required(VERSION 3.17)
project(storage-sqlite CXX)

find_package(QuorateSDK REQUIRED)
find_package(SQLite3 3.37 REQUIRED)
quorate_add_plugin(storage-sqlite SOURCES plugin.cc LIBRARIES SQLite::SQLite3)

enable_testing()
add_test(NAME contracts COMMAND QuorateSDK::plugin-check storage $<TARGET_FILE:storage-sqlite>)
