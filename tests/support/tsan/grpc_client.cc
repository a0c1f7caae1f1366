// Linked into gRPC clients under ThreadSanitizer. Debian's gRPC is not instrumented, so each memcpy and free
// in it, or in OpenSSL below it, looks like a race. Suppressing the reports takes most of a client's time.
// The loads and stores of our own code are still checked, and servers are checked in full.
// NOLINTNEXTLINE(*-reserved-identifier,readability-identifier-naming)
extern "C" const char* __tsan_default_options() { return "ignore_interceptors_accesses=1"; }
