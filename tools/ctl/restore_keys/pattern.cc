#include "tools/ctl/restore_keys/pattern.h"

#include <algorithm>

#include "base/strings.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::restore_keys {

Pattern::Pattern(const std::string& text) : text_(text) {
  if (text.empty()) throw Failure(kBadArguments, "a pattern is empty; '**' matches every key");
  for (std::string_view left = text; !left.empty();) {
    const size_t size = left.starts_with("\\x") ? 4 : left.starts_with("**") || left[0] == '\\' ? 2 : 1;
    if (size > left.size() || (size == 4 && !to_uint(left.substr(2, 2), 16)))
      throw Failure(kBadArguments,
                    "the pattern " + go_quote(text) + R"( has a malformed escape; write \xNN or \\)");
    int token = static_cast<unsigned char>(left[size - 1]);
    if (size == 4) token = static_cast<int>(to_uint(left.substr(2, 2), 16).value_or(0));
    if (left[0] == '*') token = size == 1 ? kLevel : kAnything;
    rest_.empty() && token >= 0 ? prefix_.push_back(static_cast<char>(token)) : rest_.push_back(token);
    left.remove_prefix(size);
  }
}

std::string Pattern::for_prefix(std::string_view prefix) {
  std::string text;
  for (const char byte : prefix) {
    const bool is_special = std::string_view("*\\'").find(byte) != text.npos || (text.empty() && byte == '-');
    text += byte >= ' ' && byte <= '~' && !is_special ? std::string(1, byte) : "\\x" + hex_bytes({&byte, 1});
  }
  return text + "**";
}

// Follows all ways to match at once, so that no pattern takes exponential time.
bool Pattern::matches(std::string_view key) const {
  if (!key.starts_with(prefix_)) return false;
  if (rest_.size() == 1 && rest_[0] == kAnything) return true;
  key.remove_prefix(prefix_.size());
  std::vector<char> reached(key.size() + 1);  // whether the tokens so far can match that many bytes
  reached[0] = 1;
  for (const int token : rest_) {
    if (token < 0) {
      for (size_t i = 0; i < key.size(); ++i) {
        if (reached[i] != 0 && (token == kAnything || key[i] != '/')) reached[i + 1] = 1;
      }
      continue;
    }
    for (size_t i = key.size(); i > 0; --i)
      reached[i] = static_cast<unsigned char>(key[i - 1]) == token ? reached[i - 1] : '\0';
    reached[0] = 0;
  }
  return reached.back() != 0;
}

}  // namespace quorate::ctl::restore_keys
