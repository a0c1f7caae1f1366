// A digest that keeps tokens and passwords out of logs and tables.
#pragma once

#include <string>
#include <string_view>

namespace quorate::auth {

inline constexpr size_t kDigestBytes = 20;

// SHA-1, of which only the resistance to preimages is relied on. [thread-safe]
std::string digest_of(std::string_view bytes);

}  // namespace quorate::auth
