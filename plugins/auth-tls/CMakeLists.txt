quorate_part(auth-tls DEFAULT)
quorate_need_package(OpenSSL 3)
file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
quorate_add_plugin(auth-tls SOURCES ${sources} LIBRARIES quorate_x509 OpenSSL::SSL OpenSSL::Crypto)
