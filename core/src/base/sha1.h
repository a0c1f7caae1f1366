// SHA-1, for ids that must equal etcd's and for look-up keys. [thread-safe]
#pragma once

#include <boost/uuid/detail/sha1.hpp>
#include <string>
#include <string_view>

namespace quorate {

// The 20 bytes of the digest.
inline std::string sha1_of(std::string_view bytes) {
  boost::uuids::detail::sha1 sha1;
  sha1.process_bytes(bytes.data(), bytes.size());
  boost::uuids::detail::sha1::digest_type parts;  // bytes since Boost 1.86, and 32-bit words before
  sha1.get_digest(parts);
  static_assert(sizeof parts == 20);
  std::string digest;
  for (const auto part : parts) {
    for (size_t left = sizeof part; left != 0; --left) digest += static_cast<char>(part >> (8 * (left - 1)));
  }
  return digest;
}

}  // namespace quorate
