// Finds the prefix that a key begins with, at the cost of one comparison of strings. [thread-safe]
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::mvcc {

class PrefixSet {
 public:
  static constexpr uint32_t kNone = UINT32_MAX;

  // REQUIRES: there is at least one, they are sorted, and none begins with another.
  explicit PrefixSet(std::vector<std::string> prefixes);

  const std::vector<std::string>& prefixes() const { return prefixes_; }
  // An index in prefixes(), or kNone.
  uint32_t find(std::string_view key) const {
    uint32_t at = root_;
    while (at < kLeaf) {
      const Branch& branch = branches_[at];
      if (branch.offset >= key.size()) return kNone;
      at = static_cast<uint8_t>(key[branch.offset]) < branch.byte ? branch.below : branch.others;
    }
    return key.starts_with(prefixes_[at - kLeaf]) ? at - kLeaf : kNone;
  }

 private:
  static constexpr uint32_t kLeaf = 1u << 31;  // plus the index of a prefix
  // Divides prefixes at the first byte in which they differ.
  struct Branch {
    uint32_t offset = 0, byte = 0, below = 0, others = 0;
  };
  uint32_t build(uint32_t begin, uint32_t end);

  const std::vector<std::string> prefixes_;
  std::vector<Branch> branches_;
  const uint32_t root_;
};

}  // namespace quorate::mvcc
