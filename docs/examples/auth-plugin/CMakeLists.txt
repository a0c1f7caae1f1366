cmake_minimum_required(VERSION 3.17)
project(auth-file CXX)

find_package(QuorateSDK REQUIRED)
find_package(OpenSSL REQUIRED)
quorate_add_plugin(auth-file SOURCES plugin.cc LIBRARIES crypt OpenSSL::Crypto)

enable_testing()
add_test(NAME contracts COMMAND QuorateSDK::plugin-check auth $<TARGET_FILE:auth-file>
  file=${CMAKE_CURRENT_SOURCE_DIR}/users.txt roles.app=developers,robots
  --user alice --password wonderland --token example-token-do-not-use)
add_test(NAME logins COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/test.sh
  $<TARGET_FILE:QuorateSDK::quorate> $<TARGET_FILE:auth-file>)
