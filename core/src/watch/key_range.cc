#include "watch/key_range.h"

#include <algorithm>

namespace quorate::watch {
namespace {

// What the end does not share with the begin. It lies behind the begin, so that is at least a byte.
std::string_view tail_of(const api::Interval& interval) {
  if (!interval.has_end()) return {};
  const std::string_view end = interval.end();
  return {std::ranges::mismatch(end, interval.begin()).in1, end.end()};
}

// A text against another that is in two pieces.
int compare_pieces(std::string_view text, std::string_view head, std::string_view tail) {
  const int order = text.substr(0, head.size()).compare(head);
  return order != 0 ? order : text.substr(head.size()).compare(tail);
}

}  // namespace

KeyRange::KeyRange(const api::Interval& interval) {
  const std::string_view begin = interval.begin(), tail = tail_of(interval);
  bytes_ = std::make_unique_for_overwrite<char[]>(begin.size() + tail.size());
  std::ranges::copy(tail, std::ranges::copy(begin, bytes_.get()).out);
  begin_size_ = static_cast<uint32_t>(begin.size());
  tail_size_ = static_cast<uint32_t>(tail.size());
  common_ = interval.has_end() ? static_cast<uint32_t>(interval.end().size() - tail.size())
                               : uint32_t{interval.is_unbounded()};
}

uint64_t KeyRange::bytes_of(const api::Interval& interval) {
  return interval.begin().size() + tail_of(interval).size();
}

bool KeyRange::contains(std::string_view key) const {
  return is_point() ? key == begin() : key >= begin() && !ends_before(key);
}

bool KeyRange::ends_before(std::string_view key) const {
  return tail_size_ != 0 && compare_pieces(key, head(), tail()) >= 0;
}

int KeyRange::compare_end(const KeyRange& other) const {
  if (tail_size_ == 0 || other.tail_size_ == 0) return int{tail_size_ == 0} - int{other.tail_size_ == 0};
  if (common_ > other.common_) return -std::clamp(other.compare_end(*this), -1, 1);
  const int order = head().compare(other.head().substr(0, common_));
  return order != 0 ? order : compare_pieces(tail(), other.head().substr(common_), other.tail());
}

int KeyRange::compare(const KeyRange& other) const {
  const int order = begin().compare(other.begin());
  return order != 0 ? order : compare_end(other);
}

uint64_t KeyRange::hash() const {
  uint64_t h = 1469598103934665603u;  // FNV-1a
  for (std::string_view piece : {begin(), tail()}) {
    for (unsigned char c : piece) h = (h ^ c) * 1099511628211u;
    h = (h ^ 0x100 ^ uint64_t{common_} << 9) * 1099511628211u;
  }
  h ^= h >> 31;
  return h * 0x9e3779b97f4a7c15u;
}

}  // namespace quorate::watch
