quorate_part(transport-grpc DEFAULT)
quorate_need_package(PkgConfig)
pkg_check_modules(NGHTTP2 QUIET IMPORTED_TARGET libnghttp2>=1.52)
quorate_need("the library libnghttp2 1.52" NGHTTP2_FOUND)
quorate_need_package(ZLIB)

file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
quorate_add_plugin(transport-grpc SOURCES ${sources} LIBRARIES PkgConfig::NGHTTP2 ZLIB::ZLIB)
