# Objects, not a library: they become part of auth-tls and of the installed client library.
find_package(OpenSSL 3 QUIET)
if(NOT OpenSSL_FOUND)  # those parts report it
  return()
endif()
file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
add_library(quorate_x509 OBJECT ${sources})
target_include_directories(quorate_x509 PUBLIC ${PROJECT_SOURCE_DIR} PRIVATE ${PROJECT_SOURCE_DIR}/core/include)
target_link_libraries(quorate_x509 PUBLIC OpenSSL::Crypto)
set_target_properties(quorate_x509 PROPERTIES POSITION_INDEPENDENT_CODE ON)
