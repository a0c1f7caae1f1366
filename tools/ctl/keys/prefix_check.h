// Finds a prefix that lacks its final slash, as /app does if there are keys below /app/ and /app-secrets/.
#pragma once

#include <cctype>
#include <string>
#include <string_view>

#include "tools/ctl/commands.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::keys {

inline bool is_word_byte(char byte) {
  const auto value = static_cast<unsigned char>(byte);
  return std::isalnum(value) != 0 || value >= 0x80;
}

inline bool ends_in_word(std::string_view prefix) { return !prefix.empty() && is_word_byte(prefix.back()); }

class PrefixCheck {
 public:
  PrefixCheck(const Arguments& arguments, std::string prefix)
      : prefix_(std::move(prefix)),
        is_needed_(ends_in_word(prefix_) && !arguments.boolean("literal-prefix")) {}

  bool is_needed() const { return is_needed_; }

  // Takes keys with the prefix, in any order. Throws Failure once it has had one below and one beside it. A
  // key with a lease is never copied, so it does no harm beside the prefix.
  void add(const std::string& key, bool has_lease) {
    if (!is_needed_ || key.size() <= prefix_.size()) return;
    if (key[prefix_.size()] == '/')
      has_key_below_ = true;
    else if (!has_lease && key_beside_.empty())
      key_beside_ = key;
    if (!has_key_below_ || key_beside_.empty()) return;
    throw Failure(kBadArguments, "the prefix " + go_quote(prefix_) + " also selects keys outside " +
                                     go_quote(prefix_ + "/") + ", such as " + go_quote(key_beside_) +
                                     "; end it with a slash, or add --literal-prefix to take them too");
  }

  // The first such key that add() has had. Empty: none.
  const std::string& key_beside() const { return key_beside_; }

 private:
  const std::string prefix_;
  const bool is_needed_;
  bool has_key_below_ = false;
  std::string key_beside_;
};

}  // namespace quorate::ctl::keys
