// gRPC's client threads share OpenSSL's objects under locks that ThreadSanitizer cannot see, and the stacks
// of those reports end in OpenSSL. This hides them in the test process only: the servers that it starts are
// checked in full.
#ifdef __SANITIZE_THREAD__
extern "C" const char* __tsan_default_suppressions() { return "race:libcrypto.so\nrace:libssl.so\n"; }
#endif
