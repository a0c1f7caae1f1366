// A set of keys, as merged intervals.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "api/ranges.h"

namespace quorate::auth {

class KeySet {
 public:
  void add(const api::Interval& interval);
  // Whether every key of the interval is in the set. True for an empty interval.
  bool covers(const api::Interval& interval) const;
  // The same for single keys. The time depends on the number of intervals, not on that of the keys.
  bool covers(const std::set<std::string, std::less<>>& keys) const;

 private:
  using End = std::optional<std::string>;  // exclusive; none: unbounded
  // The end of the interval that holds `key`, or null.
  const End* end_at(std::string_view key) const;

  // By their first key. They neither overlap nor touch.
  std::map<std::string, End, std::less<>> intervals_;
};

}  // namespace quorate::auth
