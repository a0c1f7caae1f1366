quorate_part(ctl)
quorate_need_part(client)
quorate_need_part(server)
quorate_need("libcurl and libmicrohttpd" TARGET quorate_tools_common)
quorate_need_package(nlohmann_json 3)
quorate_need_library(QUORATE_ZSTD zstd)
quorate_need_library(QUORATE_LIBYAML yaml)
quorate_need_library(QUORATE_LIBZIP zip)

# The library holds everything but main(), so that tests link what the program runs.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cc)
list(FILTER sources EXCLUDE REGEX "/main\\.cc$")
add_library(quorate_ctl STATIC ${sources})
target_include_directories(quorate_ctl PUBLIC ${PROJECT_SOURCE_DIR})
set_property(SOURCE commands.cc main.cc
  PROPERTY COMPILE_DEFINITIONS QUORATE_VERSION="${PROJECT_VERSION}")
target_link_libraries(quorate_ctl PRIVATE quorate_client quorate_tools_common quorate_offline quorate_console
  nlohmann_json::nlohmann_json ${QUORATE_ZSTD} ${QUORATE_LIBYAML} ${QUORATE_LIBZIP})
quorate_optimise_less(quorate_ctl)
# `setup` writes the alert rules, because Prometheus's machine need not have our package.
set(rules_file ${PROJECT_SOURCE_DIR}/packaging/helm/prometheus-alerts.yml)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${rules_file})
file(READ ${rules_file} rules)
configure_file(setup/prometheus_alerts.inc.in generated/prometheus_alerts.inc @ONLY)
target_include_directories(quorate_ctl PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/generated)
if(QUORATE_PCH)
  target_precompile_headers(quorate_ctl PRIVATE ${QUORATE_PCH_HEADERS} <chrono> <filesystem> <thread> <rpc.pb.h>)
endif()
# The host's static OpenSSL must not replace parts of the shared one that gRPC and curl use.
target_link_options(quorate_ctl INTERFACE -Wl,--exclude-libs,libcrypto.a)

add_executable(quoratectl main.cc)
target_include_directories(quoratectl PRIVATE ${PROJECT_SOURCE_DIR}/core/src)
# Loading gRPC's 48 shared libraries takes longer than most commands. Archives that come first replace them.
# OpenSSL and the resolver stay shared, for the system's security updates. TSan's suppressions name shared libraries.
find_library(QUORATE_STATIC_GRPC libgrpc++.a)
if(QUORATE_STATIC_GRPC AND NOT QUORATE_SANITIZE)
  find_package(OpenSSL 3 REQUIRED)
  get_filename_component(folder ${QUORATE_STATIC_GRPC} DIRECTORY)
  set(archives grpc++ grpc gpr upb* address_sorting re2 protobuf absl_*)
  list(TRANSFORM archives REPLACE ".+" "${folder}/lib\\0.a")
  file(GLOB archives ${archives})
  target_link_libraries(quoratectl PRIVATE -Wl,--as-needed -Wl,--start-group $<TARGET_FILE:quorate_ctl>
    $<TARGET_FILE:quorate_client> $<TARGET_FILE:quorate_client_proto> ${archives} -Wl,--end-group OpenSSL::SSL)
endif()
target_link_libraries(quoratectl PRIVATE quorate_ctl)
target_link_options(quoratectl PRIVATE -Wl,--disable-new-dtags)
set_target_properties(quoratectl PROPERTIES
  BUILD_WITH_INSTALL_RPATH ON INSTALL_RPATH "$ORIGIN/../${CMAKE_INSTALL_LIBDIR}/quorate/deps")
add_dependencies(quorate_tools quoratectl)
install(TARGETS quoratectl RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
