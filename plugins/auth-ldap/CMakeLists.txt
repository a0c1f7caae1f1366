find_package(OpenSSL 3 REQUIRED)
find_library(QUORATE_LDAP ldap REQUIRED)
find_library(QUORATE_LBER lber REQUIRED)
quorate_add_plugin(auth-ldap SOURCES connection.cc directory.cc options.cc plugin.cc
  LIBRARIES ${QUORATE_LDAP} ${QUORATE_LBER} OpenSSL::Crypto)
