# A source and its standby on virtual time. tests/standby_e2e has real processes.
quorate_add_tests(standby OPTIMISED TIMEOUT 900 DEPENDS storage-memory transport-grpc)
target_sources(test_standby PRIVATE ../cluster_e2e/history.cc ../sim/sites.cc)
