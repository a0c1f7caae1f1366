cmake_minimum_required(VERSION 3.17)
project(auth-hmac CXX)

find_package(QuorateSDK REQUIRED)
find_package(OpenSSL REQUIRED)
quorate_add_plugin(auth-hmac SOURCES plugin.cc LIBRARIES OpenSSL::Crypto)

enable_testing()
add_test(NAME contracts COMMAND QuorateSDK::plugin-check auth $<TARGET_FILE:auth-hmac>
  key=example-key-do-not-use roles.app=alice
  --token hmac:alice:4102444800:f4a3ae070991bcbd19417b9165f636bebf5e84f62041e0e8d8e6b47698e56829)
