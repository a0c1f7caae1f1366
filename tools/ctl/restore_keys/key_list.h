// Lists of keys, as plans print them. Keys and values are quoted, so they cannot control a terminal.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace quorate::ctl::restore_keys {

// Some keys, of which only the first are kept.
struct KeyList {
  // Returns whether it is kept.
  bool add(const std::string& key, size_t limit) { return count++ < limit && keys.try_emplace(key).second; }
  uint64_t count = 0;
  std::map<std::string, std::string> keys;  // each with the lines to print below it
};

std::string count_of(uint64_t count, const std::string& noun);  // 1 key, 2 keys
// Below a heading with the count between `before` and `after`. An empty list prints nothing.
void print_list(const std::string& before, const KeyList& list, const std::string& after = "",
                const std::string& noun = "key");
// The lines of both values from the first difference to the last. Null: the key does not exist.
std::string format_change(const std::string* before, const std::string* after);

}  // namespace quorate::ctl::restore_keys
