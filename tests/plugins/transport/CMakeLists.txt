find_package(PkgConfig REQUIRED)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)
find_package(ZLIB REQUIRED)

quorate_add_tests(transport TIMEOUT 120 LIBRARIES PkgConfig::NGHTTP2 ZLIB::ZLIB DEPENDS transport-grpc transport-tcp)
# They are tested as parts, too: the plugin shows one symbol.
target_sources(test_transport PRIVATE ${PROJECT_SOURCE_DIR}/plugins/transport-grpc/frame_gate.cc
  ${PROJECT_SOURCE_DIR}/plugins/transport-grpc/session_memory.cc)
# session_memory_test.cc plays a kernel with large pages.
target_link_options(test_transport PRIVATE -Wl,--wrap=getpagesize,--wrap=madvise)
target_include_directories(test_transport PRIVATE ${PROJECT_SOURCE_DIR}/plugins)
target_link_libraries(test_transport PRIVATE quorate_test_transport)
