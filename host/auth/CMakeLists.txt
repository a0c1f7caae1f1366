# Calls the auth plugins, and checks passwords.
target_link_libraries(quorate_host_auth PUBLIC quorate_loader
  PRIVATE ${QUORATE_CRYPT})
