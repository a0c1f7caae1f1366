quorate_part(bench)
quorate_need_part(server)
quorate_need("libcurl and libmicrohttpd" TARGET quorate_tools_common)
quorate_need_package(OpenSSL 3)
quorate_need_package(nlohmann_json 3)
quorate_need_library(QUORATE_BENCH_NGHTTP2 nghttp2)

# The library holds everything but main(), for the tests.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
list(FILTER sources EXCLUDE REGEX "/main\\.cc$")
add_library(quorate_bench STATIC ${sources} $<TARGET_OBJECTS:quorate_x509>)
target_include_directories(quorate_bench PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} ${PROJECT_SOURCE_DIR})
target_compile_definitions(quorate_bench PRIVATE
  QUORATE_VERSION="${PROJECT_VERSION}" QUORATE_INSTALL_PLUGINS="${CMAKE_INSTALL_LIBDIR}/quorate/plugins")
# In every build: the client shares its cores with the server that it measures.
target_compile_options(quorate_bench PRIVATE -O2)
# gcc 12 sees overlapping copies in a string's operator+ and assign (its bug 105651).
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 13)
  target_compile_options(quorate_bench PRIVATE -Wno-restrict)
endif()
target_link_libraries(quorate_bench PRIVATE quorate_sdk quorate_command_line quorate_tools_common
  OpenSSL::SSL OpenSSL::Crypto quorate_io_base quorate_loader
  nlohmann_json::nlohmann_json ${QUORATE_BENCH_NGHTTP2})

# The assembler embeds the report's page. Its hash tells a compiler cache when it changes.
set(page ${CMAKE_CURRENT_SOURCE_DIR}/report.html)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${page})
file(MD5 ${page} page_hash)
set_property(SOURCE embedded.cc PROPERTY COMPILE_DEFINITIONS QUORATE_REPORT_PAGE="${page}"
  QUORATE_EMBEDDED_HASH="${page_hash}")

add_executable(quorate-bench main.cc)
target_compile_definitions(quorate-bench PRIVATE QUORATE_VERSION="${PROJECT_VERSION}")
# An engine gets the allocator that it gets in the server.
target_link_libraries(quorate-bench PRIVATE quorate_bench quorate_allocator)
target_link_options(quorate-bench PRIVATE -Wl,--disable-new-dtags)
set_target_properties(quorate-bench PROPERTIES
  BUILD_WITH_INSTALL_RPATH ON INSTALL_RPATH "$ORIGIN/../${CMAKE_INSTALL_LIBDIR}/quorate/deps")
add_dependencies(quorate_tools quorate-bench)
install(TARGETS quorate-bench RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
# The licences of the code that is compiled in.
foreach(package nlohmann-json3-dev)
  install(FILES /usr/share/doc/${package}/copyright DESTINATION share/doc/quorate/licenses RENAME ${package} OPTIONAL)
endforeach()
