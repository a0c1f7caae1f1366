# Checks and loads the file of a plugin, and creates its object.
target_link_libraries(quorate_loader PUBLIC quorate_io_address quorate_io_watchdog
  PRIVATE ${CMAKE_DL_LIBS})
