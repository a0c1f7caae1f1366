// The names under which load is counted. Results point into the arguments. [thread-safe]
#pragma once

#include <cstddef>
#include <string_view>

namespace quorate::load {

inline constexpr size_t kMaxCallerBytes = 256;
inline constexpr size_t kMaxPrefixBytes = 128;

struct CallerName {
  std::string_view text;  // at most kMaxCallerBytes
  bool is_address = false;
};

// "10.0.0.1" for "10.0.0.1:4711", and "::1" for "[::1]:4711". All clients of Unix sockets are "unix".
std::string_view without_port(std::string_view remote);

// The first two levels of a key, each of which ends with '/' or ':'. A second level with a dot is taken for
// an API group of Kubernetes, and the third is included. A key without levels is cut before its first digit
// or binary byte. Empty only for an empty key.
std::string_view prefix_of(std::string_view key);

// The first level of such a prefix, or all of it.
std::string_view first_level(std::string_view prefix);

}  // namespace quorate::load
