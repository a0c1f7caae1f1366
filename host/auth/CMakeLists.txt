# Calls the auth plugins, and checks passwords.
target_link_libraries(quorate_host_auth PUBLIC quorate_host_base quorate_host_watchdog
  PRIVATE ${QUORATE_CRYPT})
