# Checks and loads the file of one plugin.
target_link_libraries(quorate_host_loader PUBLIC quorate_host_watchdog
  PRIVATE ${QUORATE_CRYPTO} ${compressors} ${CMAKE_DL_LIBS})
