cmake_minimum_required(VERSION 3.17)
project(raft-counter CXX)

find_package(QuorateRaft REQUIRED)
find_package(ZLIB REQUIRED)
add_executable(counter counter.cc)
target_link_libraries(counter PRIVATE Quorate::raft ZLIB::ZLIB)

enable_testing()
add_test(NAME cluster COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/test.sh $<TARGET_FILE:counter>)
