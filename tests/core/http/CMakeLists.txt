find_package(PkgConfig REQUIRED)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)

quorate_add_tests(http WAITS SHARDS 2 TIMEOUT 500 LIBRARIES PkgConfig::NGHTTP2 DEPENDS quorate_node quoratectl
  SMALL_MACHINE)
target_link_libraries(test_http PRIVATE quorate_test_transport)
