cmake_minimum_required(VERSION 3.17)
project(storage-bbolt CXX)

find_package(QuorateSDK REQUIRED)
find_package(Threads REQUIRED)
set(GOPATH /usr/share/gocode CACHE PATH "The folder that has src/go.etcd.io/bbolt")

set(engine ${CMAKE_CURRENT_BINARY_DIR}/engine)
add_custom_command(OUTPUT ${engine}.a DEPENDS engine.go bridge.h
  COMMAND ${CMAKE_COMMAND} -E env GO111MODULE=off GOFLAGS= GOPATH=${GOPATH}
    go build -buildmode=c-archive -o ${engine}.a engine.go
  WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR} VERBATIM)
quorate_add_plugin(storage-bbolt SOURCES plugin.cc ${engine}.a LIBRARIES ${engine}.a Threads::Threads)

enable_testing()
add_test(NAME contracts COMMAND QuorateSDK::plugin-check storage $<TARGET_FILE:storage-bbolt>)
