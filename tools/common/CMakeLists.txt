# What the tools share. hex.h needs no library.
if(NOT TARGET quorate)
  return()
endif()
find_package(CURL QUIET)
find_library(QUORATE_MICROHTTPD microhttpd)
if(NOT CURL_FOUND OR NOT QUORATE_MICROHTTPD)  # the tools report it
  return()
endif()

add_library(quorate_tools_common STATIC EXCLUDE_FROM_ALL curl.cc probe_server.cc)
target_include_directories(quorate_tools_common PUBLIC ${PROJECT_SOURCE_DIR} PRIVATE ${PROJECT_SOURCE_DIR}/core/include)
target_link_libraries(quorate_tools_common PUBLIC CURL::libcurl ${QUORATE_MICROHTTPD})
