// Calls into shared libraries that are loaded at their first use. libcurl and libmicrohttpd bring 26
// libraries with them, which would add half to the time of a command that needs neither.
#pragma once

namespace quorate::tools {

// Returns the address of a function, and loads its library for good if need be. Throws std::runtime_error,
// which names the library. [thread-safe]
void* find_function(const char* library, const char* name);

}  // namespace quorate::tools

// A pointer to the function `name`, of the type that its header declares.
#define QUORATE_LAZY_FUNCTION(library, name)                                      \
  ([] {                                                                           \
    static void* const address = ::quorate::tools::find_function(library, #name); \
    return reinterpret_cast<decltype(&(name))>(address);                          \
  }())

// scripts/package-system.sh names these files too.
#define QUORATE_CURL(name) QUORATE_LAZY_FUNCTION("libcurl.so.4", curl_##name)
#define QUORATE_MHD(name) QUORATE_LAZY_FUNCTION("libmicrohttpd.so.12", MHD_##name)
