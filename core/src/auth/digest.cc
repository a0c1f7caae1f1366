#include "auth/digest.h"

#include <boost/uuid/detail/sha1.hpp>
#include <cstdint>

namespace quorate::auth {

std::string digest_of(std::string_view bytes) {
  boost::uuids::detail::sha1 sha1;
  sha1.process_bytes(bytes.data(), bytes.size());
  boost::uuids::detail::sha1::digest_type words;
  sha1.get_digest(words);
  static_assert(sizeof words == kDigestBytes && sizeof words[0] == 4);
  std::string digest;
  for (const uint32_t word : words) {
    for (int shift = 24; shift >= 0; shift -= 8) digest += static_cast<char>(word >> shift);
  }
  return digest;
}

}  // namespace quorate::auth
