// KeyRange, against sets of keys.
#include <gtest/gtest.h>

#include <bitset>

#include "quorate/plugin/auth_policy.h"

namespace quorate::plugin {
namespace {

// All strings of up to `length` of the bytes that matter.
std::vector<std::string> keys_up_to(size_t length) {
  std::vector<std::string> keys = {""};
  for (size_t i = 0; keys[i].size() < length; ++i)
    for (const char c : {'\0', '\x7f', '\x80', '\xff'}) keys.push_back(keys[i] + c);
  return keys;
}

struct Case {
  std::string key, end;
  std::bitset<85> members;  // of keys_up_to(3), which tells any two of these ranges apart
  KeyUse use() const { return {{key.data(), key.size()}, {end.data(), end.size()}}; }
};

TEST(KeyRange, OverlapsAndContainsAsSetsDo) {
  const std::vector<std::string> bounds = keys_up_to(2), all = keys_up_to(3);
  std::vector<Case> cases;
  for (const std::string& key : bounds) {
    for (const std::string& end : bounds) {
      Case& made = cases.emplace_back(Case{key, end, {}});
      for (size_t i = 0; i < all.size(); ++i)
        made.members[i] = end.empty() ? all[i] == key : all[i] >= key && (end == bounds[1] || all[i] < end);
    }
  }
  for (const Case& mine : cases) {
    const KeyRange range(mine.key, mine.end);
    for (const Case& other : cases) {
      const auto names = [&] {
        return testing::PrintToString(std::tie(mine.key, mine.end, other.key, other.end));
      };
      ASSERT_EQ(range.overlaps(other.use()), (mine.members & other.members).any()) << names();
      ASSERT_EQ(range.contains(other.use()), (~mine.members & other.members).none()) << names();
    }
  }
  for (const std::string& prefix : bounds) {
    for (const std::string& key : all)
      ASSERT_EQ(KeyRange::of_prefix(prefix).overlaps(Case{key, "", {}}.use()), key.starts_with(prefix));
  }
}

}  // namespace
}  // namespace quorate::plugin
