quorate_part(transport-tcp)
file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
quorate_add_plugin(transport-tcp SOURCES ${sources})
