// Decodes base64 (RFC 4648) into an arena. quorate/plugin/base64.h encodes it.
#pragma once

#include <string_view>

#include "wire/arena.h"

namespace quorate::wire {

// Decodes into `arena`. Takes the standard or the URL-safe alphabet (not both), padded, or unpadded when the
// length says so; line breaks inside are ignored. False if it is anything else or the arena is full.
bool decode_base64(std::string_view text, Arena& arena, std::string_view* bytes);

}  // namespace quorate::wire
