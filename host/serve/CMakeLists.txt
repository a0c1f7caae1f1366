# The parts around a running node: listeners, dialers, TLS files, routes, metrics, the limits file and shutdown.
target_link_libraries(quorate_host_serve PUBLIC quorate_io_net quorate_host_plugins
  PRIVATE quorate_console ${QUORATE_STATIC_z} -Wl,--exclude-libs,libz.a)
target_compile_definitions(quorate_host_serve PRIVATE QUORATE_VERSION="${PROJECT_VERSION}")
