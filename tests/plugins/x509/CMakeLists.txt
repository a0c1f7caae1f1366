quorate_add_tests(x509 TIMEOUT 120 LIBRARIES quorate_test_pki quorate_x509)
