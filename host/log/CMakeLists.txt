# The log, the audit log and crash reports.
target_link_libraries(quorate_host_log PUBLIC quorate_host_base
  PRIVATE ${CMAKE_DL_LIBS})
