#include "wire/base64.h"

#include "quorate/plugin/base64.h"

namespace quorate::wire {

bool decode_base64(std::string_view text, Arena& arena, std::string_view* bytes) {
  *bytes = {};
  auto* out = static_cast<char*>(arena.try_allocate(plugin::max_decoded_size(text), 1));
  if (out == nullptr) return false;
  const std::optional<size_t> size = plugin::decode_base64(text, out);
  if (size) *bytes = {out, *size};
  return size.has_value();
}

}  // namespace quorate::wire
