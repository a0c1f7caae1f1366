# The Raft library, through its installed header alone. tests/plugins builds its example from an installed prefix.
quorate_add_tests(raftlib OPTIMISED LIBRARIES quorate_raft)
