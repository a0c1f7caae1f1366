// Converts between ByteView and std::string_view, without a copy. Inline; nothing of it crosses the boundary.
// The functions are outside the namespace `plugin`, so that they never compete with a plugin's own.
#pragma once

#include <string_view>

#include "quorate/plugin/base.h"

namespace quorate {

inline std::string_view as_text(plugin::ByteView bytes) { return {bytes.chars(), bytes.size}; }
inline std::string_view as_text(const plugin::Buffer& buffer) { return {buffer.chars(), buffer.size()}; }
inline plugin::ByteView as_bytes(std::string_view text) { return {text.data(), text.size()}; }

}  // namespace quorate
