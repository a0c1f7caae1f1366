quorate_part(auth-ldap)
quorate_need_package(OpenSSL 3)
quorate_need_library(QUORATE_LDAP ldap)
quorate_need_library(QUORATE_LBER lber)
quorate_add_plugin(auth-ldap SOURCES connection.cc directory.cc options.cc plugin.cc
  LIBRARIES ${QUORATE_LDAP} ${QUORATE_LBER} OpenSSL::Crypto)
