quorate_part(transport-http DEFAULT)
quorate_need_package(Boost 1.81)

file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
quorate_add_plugin(transport-http SOURCES ${sources} LIBRARIES Boost::headers)
