// A set of keys, as merged intervals.
#pragma once

#include <boost/container/small_vector.hpp>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "api/ranges.h"

namespace quorate::auth {

class KeySet {
 public:
  void add(const api::Interval& interval);

 private:
  friend class KeySetUnion;
  using End = std::optional<std::string>;  // exclusive; none: unbounded
  // The end of the interval that holds `key`, or null.
  const End* end_at(std::string_view key) const;

  // By their first key. They neither overlap nor touch.
  std::map<std::string, End, std::less<>> intervals_;
};

// The union of key sets, which it borrows. Nothing is merged, so a role's keys are in memory only once.
class KeySetUnion {
 public:
  void add(const KeySet& set) { sets_.push_back(&set); }
  // The number of sets, each of which a check may search.
  size_t size() const { return sets_.size(); }
  // Whether every key of the interval is in the union. True for an empty interval.
  bool covers(const api::Interval& interval) const;
  // The same for single keys. The time depends on the number of intervals, not on that of the keys.
  bool covers(const std::set<std::string, std::less<>>& keys) const;

 private:
  // The end of some interval that holds `key`, or null.
  const KeySet::End* end_at(std::string_view key) const;

  boost::container::small_vector<const KeySet*, 4> sets_;
};

}  // namespace quorate::auth
