# What the releases left behind keeps working, and files added since 0.1.0 are linted.
find_package(OpenSSL 3 REQUIRED)
quorate_add_tests(release WAITS SHARDS 2 GRPC_PCH TIMEOUT 600
  LIBRARIES OpenSSL::SSL OpenSSL::Crypto quorate_host quorate_test_server
  DEPENDS quorate_node quoratectl)
target_link_libraries(test_release PRIVATE quorate_test_cluster quorate_test_pki)
quorate_add_test_job(release.checksums 120 python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/checksums_test.py)
