#include "watch/interval_tree.h"

#include <gtest/gtest.h>

#include <map>
#include <random>
#include <set>
#include <vector>

namespace quorate::watch {
namespace {

struct Numbered {
  explicit Numbered(KeyRange of) : keys(std::move(of)) {}
  KeyRange keys;
  int number = 0;
};

KeyRange range_of(std::string_view begin, std::string_view end) {
  return KeyRange(api::Interval::of(begin, end));
}

// Every key of up to three bytes out of three, the lowest and the highest among them.
std::vector<std::string> short_keys() {
  std::vector<std::string> keys = {""};
  for (size_t i = 0; keys[i].size() < 3; ++i) {
    for (char c : {'\0', 'a', '\xff'}) keys.push_back(keys[i] + c);
  }
  return keys;
}

TEST(KeyRange, IsTheIntervalThatItWasMadeOf) {
  const std::vector<std::string> keys = short_keys();
  std::vector<std::pair<api::Interval, KeyRange>> ranges;
  for (const std::string& begin : keys) {
    for (const std::string& end : keys) {
      const api::Interval interval = api::Interval::of(begin, end);
      if (interval.empty()) continue;
      KeyRange range(interval);
      ASSERT_EQ(range.bytes(), KeyRange::bytes_of(interval));
      for (const std::string& key : keys)
        ASSERT_EQ(range.contains(key), interval.contains(key)) << interval.to_string();
      if (!range.is_point()) ranges.emplace_back(interval, std::move(range));
    }
  }
  for (const auto& [a, of_a] : ranges) {
    for (const auto& [b, of_b] : ranges) {
      ASSERT_EQ(of_a.compare_end(of_b) <=> 0, a.compare_end(b) <=> 0) << a.to_string() << b.to_string();
      ASSERT_EQ(of_a.compare(of_b) == 0, a == b) << a.to_string() << b.to_string();
    }
  }
  EXPECT_EQ(range_of("/registry/pods/", "/registry/pods0").bytes(), 16u);
}

// Distribution: 5,000 steps over 60 keys; 40 % insert, 20 % erase, 40 % look-ups; one range in ten is
// unbounded.
TEST(IntervalTree, FindsWhatAScanOfAllRangesFinds) {
  for (uint32_t seed = 1; seed <= 5; ++seed) {
    SCOPED_TRACE(testing::Message() << "seed " << seed);
    std::mt19937 random(seed);
    auto key = [&] { return std::string(1 + random() % 2, static_cast<char>('a' + random() % 30)); };
    IntervalTree<Numbered> tree;
    std::map<std::pair<std::string, std::string>, int> model;
    uint64_t found_total = 0;
    for (int step = 0; step < 5'000; ++step) {
      const uint32_t what = random() % 10;
      std::string begin = key(), end = random() % 10 == 0 ? std::string(1, '\0') : key();
      const api::Interval range = api::Interval::of(begin, end);
      if (what < 4) {
        if (range.empty()) continue;
        tree[KeyRange(range)].number = step;
        model[{begin, end}] = step;
      } else if (what < 6) {
        if (range.empty()) continue;
        if (!model.empty() && random() % 2 == 0) {
          auto at = std::next(model.begin(), static_cast<ptrdiff_t>(random() % model.size()));
          begin = at->first.first;
          end = at->first.second;
        }
        tree.erase(range_of(begin, end));
        model.erase({begin, end});
      } else {
        std::multiset<int> expected, got;
        for (const auto& [bounds, value] : model) {
          if (api::Interval::of(bounds.first, bounds.second).contains(begin)) expected.insert(value);
        }
        tree.find(begin, [&](const Numbered& value) { got.insert(value.number); });
        ASSERT_EQ(got, expected) << "step " << step;
        found_total += got.size();
      }
      ASSERT_EQ(tree.empty(), model.empty());
    }
    EXPECT_GT(found_total, 1'000u);
  }
}

TEST(IntervalTree, KeepsOneValuePerRange) {
  IntervalTree<Numbered> tree;
  tree[range_of("a", "b")].number = 1;
  tree[range_of("a", "b")].number = 2;
  tree[range_of("a", std::string_view("\0", 1))].number = 3;
  std::vector<int> found;
  tree.find("a", [&](const Numbered& v) { found.push_back(v.number); });
  EXPECT_EQ(found.size(), 2u);
  tree.erase(range_of("a", "b"));
  tree.erase(range_of("a", "b"));
  found.clear();
  tree.find("a", [&](const Numbered& v) { found.push_back(v.number); });
  EXPECT_EQ(found, std::vector<int>{3});
}

}  // namespace
}  // namespace quorate::watch
