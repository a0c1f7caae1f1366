find_package(PkgConfig REQUIRED)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2>=1.52)
find_package(ZLIB REQUIRED)

file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
quorate_add_plugin(transport-grpc SOURCES ${sources} LIBRARIES PkgConfig::NGHTTP2 ZLIB::ZLIB)
