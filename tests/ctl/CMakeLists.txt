find_package(OpenSSL 3 REQUIRED)
# It runs alone: its scripts keep a dozen servers busy at once.
quorate_add_tests(ctl SERIAL TIMEOUT 600 LIBRARIES OpenSSL::SSL OpenSSL::Crypto quorate_ctl quorate_test_server
  DEPENDS quorate_node quoratectl)
target_sources(test_ctl PRIVATE
  ../e2e/ctl_script.cc ../cluster_e2e/cluster.cc ../cluster_e2e/cluster_script.cc ../tls/pki.cc)
