# cmake -S . -B build -DCMAKE_PREFIX_PATH=PREFIX && cmake --build build
cmake_minimum_required(VERSION 3.16)
project(quorate_client_examples LANGUAGES C CXX)

find_package(QuorateClient REQUIRED)

foreach(example registry config lock election queue)
  add_executable(${example} ${example}.cc)
  target_link_libraries(${example} PRIVATE Quorate::client)
endforeach()
