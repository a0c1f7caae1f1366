// Patterns for keys: * matches within one level, ** across levels, \xNN is a byte, and \ quotes any other
// character. [thread-safe]
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace quorate::ctl::restore_keys {

class Pattern {
 public:
  // Throws Failure if it is empty or has a malformed escape.
  explicit Pattern(const std::string& text);
  // The pattern for all keys with this prefix, in printable ASCII without quotes.
  static std::string for_prefix(std::string_view prefix);

  const std::string& text() const { return text_; }
  // What every matching key begins with.
  const std::string& prefix() const { return prefix_; }
  bool is_one_key() const { return rest_.empty(); }
  bool matches(std::string_view key) const;

 private:
  static constexpr int kLevel = -1, kAnything = -2;

  std::string text_, prefix_;
  std::vector<int> rest_;  // bytes and wildcards
};

}  // namespace quorate::ctl::restore_keys
