find_package(PkgConfig REQUIRED)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)

quorate_add_tests(http TIMEOUT 500 LIBRARIES PkgConfig::NGHTTP2 DEPENDS quorate_node)
target_sources(test_http PRIVATE ../transport/peers.cc ../transport/raw_http2.cc)
