find_package(OpenSSL 3 REQUIRED)
find_library(QUORATE_JWT jwt REQUIRED)
find_library(QUORATE_JANSSON jansson REQUIRED)
quorate_add_plugin(auth-jwt SOURCES plugin.cc signer.cc LIBRARIES ${QUORATE_JWT} ${QUORATE_JANSSON} OpenSSL::Crypto)
