# Uses the client, the SDK and the Raft library through FetchContent. QUORATE_URL names a git repository.
cmake_minimum_required(VERSION 3.25)
project(fetching_project CXX)

include(FetchContent)
FetchContent_Declare(Quorate GIT_REPOSITORY ${QUORATE_URL} GIT_TAG ${QUORATE_TAG})
FetchContent_MakeAvailable(Quorate)

set(examples ${quorate_SOURCE_DIR}/docs/examples)
quorate_add_plugin(storage-map SOURCES ${examples}/storage-plugin/plugin.cc)

find_package(ZLIB REQUIRED)
add_executable(counter ${examples}/raft-counter/counter.cc)
target_link_libraries(counter PRIVATE Quorate::raft ZLIB::ZLIB)

if(TARGET Quorate::client)
  add_executable(put put.cc)
  target_link_libraries(put PRIVATE Quorate::client)
endif()
