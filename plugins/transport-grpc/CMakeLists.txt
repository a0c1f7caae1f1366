quorate_part(transport-grpc DEFAULT)
quorate_need_package(PkgConfig)
pkg_check_modules(NGHTTP2 QUIET IMPORTED_TARGET libnghttp2>=1.52)
# Distributions add this security fix of 1.61 to older versions.
find_file(QUORATE_NGHTTP2_HEADER nghttp2/nghttp2.h HINTS ${NGHTTP2_INCLUDE_DIRS} NO_CACHE)
if(NGHTTP2_FOUND AND QUORATE_NGHTTP2_HEADER)
  file(STRINGS ${QUORATE_NGHTTP2_HEADER} limits_continuations REGEX nghttp2_option_set_max_continuations)
endif()
quorate_need("the library libnghttp2 1.61, or 1.52 with Debian's security updates" limits_continuations)
quorate_need_package(ZLIB)

file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
quorate_add_plugin(transport-grpc SOURCES ${sources} LIBRARIES PkgConfig::NGHTTP2 ZLIB::ZLIB)
