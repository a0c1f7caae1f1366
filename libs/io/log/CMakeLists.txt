# The log, the audit log and crash reports.
target_link_libraries(quorate_io_log PUBLIC quorate_io_base
  PRIVATE ${CMAKE_DL_LIBS})
