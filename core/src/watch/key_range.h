// The keys that are watched, in as few bytes as will do: a client may watch 100,000 ranges, and most are
// prefixes, whose end differs from their begin in the last byte. What the two have in common is kept once.
//
// Immutable. [thread-safe]
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "api/ranges.h"

namespace quorate::watch {

class KeyRange {
 public:
  // Copies the bytes. REQUIRES: not empty.
  explicit KeyRange(const api::Interval& interval);
  // So many bytes of its keys such a range holds.
  static uint64_t bytes_of(const api::Interval& interval);
  uint64_t bytes() const { return uint64_t{begin_size_} + tail_size_; }

  std::string_view begin() const { return {bytes_.get(), begin_size_}; }
  bool is_point() const { return tail_size_ == 0 && common_ == 0; }
  bool contains(std::string_view key) const;
  // As in a request: empty for a point, a zero byte without an end.
  std::string range_end() const {
    if (tail_size_ == 0) return std::string(is_point() ? 0 : 1, '\0');
    return std::string(head()).append(tail());
  }

  // REQUIRES, all three: no points.
  bool ends_before(std::string_view key) const;  // or with it: the end is exclusive
  int compare_end(const KeyRange& other) const;  // <0, 0 or >0
  int compare(const KeyRange& other) const;      // by begin, then by end
  // The same for equal ranges, in every run.
  uint64_t hash() const;

 private:
  // The end is the head and the tail, one behind the other. Without a tail there is no end.
  std::string_view head() const { return {bytes_.get(), common_}; }
  std::string_view tail() const { return {bytes_.get() + begin_size_, tail_size_}; }

  std::unique_ptr<char[]> bytes_;  // the begin, then the tail
  uint32_t begin_size_, tail_size_;
  uint32_t common_;  // without a tail: 0 for a point, 1 for all keys from the begin on
};

}  // namespace quorate::watch
