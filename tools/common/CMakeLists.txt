# What the tools share. hex.h needs no library.
find_package(CURL REQUIRED)
find_library(QUORATE_MICROHTTPD microhttpd REQUIRED)

add_library(quorate_tools_common STATIC curl.cc probe_server.cc)
target_include_directories(quorate_tools_common PUBLIC ${PROJECT_SOURCE_DIR} PRIVATE ${PROJECT_SOURCE_DIR}/core/include)
target_link_libraries(quorate_tools_common PUBLIC CURL::libcurl ${QUORATE_MICROHTTPD})
