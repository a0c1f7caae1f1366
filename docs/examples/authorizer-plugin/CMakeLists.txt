cmake_minimum_required(VERSION 3.17)
project(auth-freeze CXX)

find_package(QuorateSDK 0.3 REQUIRED)
quorate_add_plugin(auth-freeze SOURCES plugin.cc)

enable_testing()
add_test(NAME contracts COMMAND QuorateSDK::plugin-check auth $<TARGET_FILE:auth-freeze>
  prefixes[]=/app/prod/ prefixes[]=/billing/ except-roles=release
  --user alice --group app --allowed-key /app/test/key --denied-key /billing/key)
