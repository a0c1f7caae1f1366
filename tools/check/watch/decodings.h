// Undoes the encodings in which a secret may reach a log.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace quorate::check {

struct Decoding {
  const char* form;  // for messages: " in base64"; empty for the text itself
  std::string bytes;
};

// Reads all of `text` in each encoding and at each alignment, because the start of an encoded part is
// unknown. The other parts turn into noise.
std::vector<Decoding> decodings_of(std::string_view text);

}  // namespace quorate::check
