# What the tools share. hex.h needs no library.
if(NOT TARGET quorate)
  return()
endif()
find_package(CURL QUIET GLOBAL)
find_path(QUORATE_MICROHTTPD_INCLUDE microhttpd.h)
if(NOT CURL_FOUND OR NOT QUORATE_MICROHTTPD_INCLUDE)  # the tools report it
  return()
endif()

add_library(quorate_tools_common STATIC EXCLUDE_FROM_ALL curl.cc lazy_library.cc probe_server.cc)
target_include_directories(quorate_tools_common PUBLIC ${PROJECT_SOURCE_DIR} PRIVATE ${PROJECT_SOURCE_DIR}/core/include)
# Only their headers: see lazy_library.h.
target_include_directories(quorate_tools_common SYSTEM PUBLIC
  $<TARGET_PROPERTY:CURL::libcurl,INTERFACE_INCLUDE_DIRECTORIES> ${QUORATE_MICROHTTPD_INCLUDE})
target_link_libraries(quorate_tools_common PRIVATE ${CMAKE_DL_LIBS})
