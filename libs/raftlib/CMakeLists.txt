# Raft as a library (docs/develop/raft-library.md), installed as the component "raft". It has the few files of core
# that it needs, and so depends on nothing but the standard library.
quorate_part(raft LIBRARY)
set(core ${PROJECT_SOURCE_DIR}/core/src)
file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/src/*.cc ${core}/raft/*.cc)
add_library(quorate_raft STATIC ${sources} ${core}/base/assert.cc ${core}/base/crc32c.cc ${core}/peer/frame.cc
  ${core}/wire/primitive.cc ${core}/wire/writer.cc)
target_include_directories(quorate_raft PUBLIC $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/include>
  PRIVATE ${core} ${PROJECT_SOURCE_DIR}/core/include)
target_compile_features(quorate_raft PUBLIC cxx_std_20)
if(QUORATE_SANITIZE)
  target_link_options(quorate_raft INTERFACE -fsanitize=${QUORATE_SANITIZE})
endif()
add_library(Quorate::raft ALIAS quorate_raft)
if(PROJECT_IS_TOP_LEVEL)
  add_dependencies(quorate_tools quorate_raft)
endif()

set(package ${CMAKE_INSTALL_LIBDIR}/cmake/QuorateRaft)
set_target_properties(quorate_raft PROPERTIES EXPORT_NAME raft)
install(TARGETS quorate_raft EXPORT QuorateRaftTargets
  ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT raft INCLUDES DESTINATION include)
install(EXPORT QuorateRaftTargets FILE QuorateRaftConfig.cmake NAMESPACE Quorate:: DESTINATION ${package}
  COMPONENT raft)
install(DIRECTORY include/quorate DESTINATION include COMPONENT raft)
include(CMakePackageConfigHelpers)
write_basic_package_version_file(QuorateRaftConfigVersion.cmake COMPATIBILITY AnyNewerVersion)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/QuorateRaftConfigVersion.cmake DESTINATION ${package} COMPONENT raft)
