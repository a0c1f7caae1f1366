// Sizes and writes by prefix: the query and the result of Store::usage(), and the sums behind it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::mvcc {

struct UsageQuery {
  static constexpr size_t kMaxDepth = 32, kMaxLimit = 1000;
  static constexpr size_t kMaxNameBytes = 1024;  // a longer key or prefix counts only for its parents

  std::string prefix;
  char delimiter = '/';
  size_t depth = kMaxDepth;    // levels below the prefix
  size_t limit = 100;          // of the largest entries, and of the most written
  int64_t since_revision = 0;  // later changes are writes; 0: none are
};

struct UsageSums {
  uint64_t keys = 0, current_bytes = 0, history_bytes = 0, writes = 0;

  uint64_t bytes() const { return current_bytes + history_bytes; }
  void add(const UsageSums& other);
};

struct Usage {
  struct Entry {
    std::string name;  // a key, or a prefix that ends with the delimiter
    bool is_key = false;
    UsageSums sums;
  };
  int64_t revision = 0;  // when the scan began
  UsageSums total;
  std::vector<Entry> entries;  // by name, a prefix before the key of the same name
};

// Takes keys in ascending order, and keeps the largest and the most written keys and prefixes. Its memory
// depends on the query's limit and depth, not on the keys. A prefix outranks whatever lies below it, so the
// entries that remain form a tree. One thread at a time.
class UsageTree {
 public:
  // Borrows `query`.
  explicit UsageTree(const UsageQuery& query) : query_(query) {}

  // REQUIRES: `key` begins with the query's prefix, and is above the last one.
  void add(std::string_view key, const UsageSums& sums);
  Usage finish() &&;

 private:
  struct OpenPrefix {
    size_t size;  // of its name, with which path_ begins
    UsageSums sums;
  };
  struct Ranked {
    uint64_t weight;
    size_t depth;
    Usage::Entry entry;
  };
  // A heap with the lowest rank on top.
  using Ranking = std::vector<Ranked>;

  void close_prefix();
  void complete(std::string_view name, bool is_key, const UsageSums& sums);
  void rank(Ranking* ranking, uint64_t weight, std::string_view name, bool is_key,
            const UsageSums& sums) const;

  const UsageQuery& query_;
  std::string path_;              // the longest open prefix
  std::vector<OpenPrefix> open_;  // the prefixes of the last key, shortest first
  UsageSums total_;
  Ranking largest_, most_written_;
};

}  // namespace quorate::mvcc
