# This folder also builds by itself, against an installed SDK.
if(NOT TARGET QuorateSDK::sdk)
  cmake_minimum_required(VERSION 3.17)
  project(auth-oidc CXX)
  find_package(QuorateSDK REQUIRED)
endif()
find_package(OpenSSL 3 REQUIRED)
find_package(Threads REQUIRED)
find_library(QUORATE_CJOSE cjose REQUIRED)
find_library(QUORATE_CURL curl REQUIRED)
find_library(QUORATE_JANSSON jansson REQUIRED)
quorate_add_plugin(auth-oidc SOURCES claims.cc key_cache.cc key_source.cc options.cc plugin.cc token.cc
  LIBRARIES ${QUORATE_CJOSE} ${QUORATE_CURL} ${QUORATE_JANSSON} OpenSSL::Crypto Threads::Threads)
