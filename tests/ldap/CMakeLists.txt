find_package(OpenSSL 3 REQUIRED)
quorate_add_tests(ldap LIBRARIES OpenSSL::SSL OpenSSL::Crypto quorate_host
  DEPENDS quorate_node quorate-plugin-check)
target_sources(test_ldap PRIVATE ../tls/pki.cc)
