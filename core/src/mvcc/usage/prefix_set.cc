#include "mvcc/usage/prefix_set.h"

#include <algorithm>

#include "base/assert.h"

namespace quorate::mvcc {

PrefixSet::PrefixSet(std::vector<std::string> prefixes)
    : prefixes_(std::move(prefixes)), root_(build(0, static_cast<uint32_t>(prefixes_.size()))) {}

uint32_t PrefixSet::build(uint32_t begin, uint32_t end) {
  if (end - begin == 1) return kLeaf + begin;
  const std::string &first = prefixes_[begin], &last = prefixes_[end - 1];
  const auto offset = static_cast<uint32_t>(std::ranges::mismatch(first, last).in1 - first.begin());
  QUORATE_ASSERT(offset < first.size() && first < last, "prefixes are sorted and not nested");
  const auto byte_of = [&](uint32_t i) { return static_cast<uint8_t>(prefixes_[i][offset]); };
  uint32_t split = (begin + end) / 2;
  while (byte_of(split) == byte_of(begin)) ++split;
  while (byte_of(split - 1) == byte_of(split)) --split;
  const Branch branch{offset, byte_of(split), build(begin, split), build(split, end)};
  branches_.push_back(branch);
  return static_cast<uint32_t>(branches_.size() - 1);
}

}  // namespace quorate::mvcc
