#include "auth/key_set.h"

namespace quorate::auth {

void KeySet::add(const api::Interval& interval) {
  if (interval.empty()) return;
  std::string begin(interval.begin());
  End end;
  if (interval.is_point()) end = begin + '\0';
  if (interval.has_end()) end = std::string(interval.end());
  // Absorbs every interval that overlaps or touches the new one.
  auto at = intervals_.upper_bound(begin);
  if (at != intervals_.begin()) {
    const End& previous = std::prev(at)->second;
    if (!previous || *previous >= begin) begin = (--at)->first;
  }
  while (at != intervals_.end() && (!end || at->first <= *end)) {
    if (end && (!at->second || *at->second > *end)) end = at->second;
    at = intervals_.erase(at);
  }
  intervals_.emplace(std::move(begin), std::move(end));
}

const KeySet::End* KeySet::end_at(std::string_view key) const {
  const auto next = intervals_.upper_bound(key);
  if (next == intervals_.begin()) return nullptr;
  const End& end = std::prev(next)->second;
  return !end || key < *end ? &end : nullptr;
}

const KeySet::End* KeySetUnion::end_at(std::string_view key) const {
  for (const KeySet* set : sets_) {
    if (const KeySet::End* end = set->end_at(key)) return end;
  }
  return nullptr;
}

bool KeySetUnion::covers(const api::Interval& interval) const {
  if (interval.empty()) return true;
  for (std::string_view key = interval.begin();;) {
    const KeySet::End* end = end_at(key);
    if (end == nullptr) return false;
    if (interval.is_point() || !*end || (interval.has_end() && interval.end() <= **end)) return true;
    key = **end;
  }
}

bool KeySetUnion::covers(const std::set<std::string, std::less<>>& keys) const {
  for (auto key = keys.begin(); key != keys.end();) {
    const KeySet::End* end = end_at(*key);
    if (end == nullptr) return false;
    if (!*end) break;
    key = keys.lower_bound(**end);
  }
  return true;
}

}  // namespace quorate::auth
