// Counts one member's load by caller, by prefix, and by the pair of both, in bounded memory.
//
// A table takes every name until it has kExactRows. Beyond that it samples new names in proportion to their
// load, so a heavy one gets a row soon and a million light ones cost little. What has no row counts for the
// prefix's first level, or else for the table's remainder, so the rows always add up to the total.
//
// [loop] It has no timer: the window moves when it is used.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_map>

#include "load/names.h"
#include "load/report.h"

namespace quorate::load {

class Meter {
 public:
  static constexpr uint64_t kWindowSeconds = 10;
  static constexpr size_t kExactRows = 1024, kMaxRows = 1536;

  // `key` is empty if the request names none. REQUIRES: counts.watches == 0.
  void add(uint64_t now_ns, CallerName caller, std::string_view key, const Counts& counts);
  // Each watch is closed with the arguments with which it was opened.
  void open_watch(uint64_t now_ns, CallerName caller, std::string_view key);
  void close_watch(CallerName caller, std::string_view key);
  // Counts an open watch as behind, in the next report only.
  void count_behind(CallerName caller, std::string_view key);

  // Every row that has counts, in no particular order. `order` chooses each caller's prefix, and each
  // prefix's caller. `totals`: since the start, and not only in the window.
  Report report(uint64_t now_ns, Order order, bool totals);

 private:
  struct Row {
    std::string_view name;
    Row* caller = nullptr;  // of a pair
    Row* prefix = nullptr;  // of a pair; null: no key
    uint64_t watches = 0, behind = 0;
    bool is_dropped = false;
    Counts earlier;  // than `seconds`
    std::array<Counts, kWindowSeconds + 1> seconds;
  };
  struct NameHash {
    using is_transparent = void;
    size_t operator()(std::string_view name) const { return std::hash<std::string_view>()(name); }
  };
  struct Table {
    Row* find(std::string_view name);
    std::unordered_map<std::string, Row, NameHash, std::equal_to<>> rows;
    Row other;
  };
  // Where a call is counted. Only `caller` is never null.
  struct Rows {
    Row *caller, *prefix, *pair;
  };

  Rows rows_for(uint64_t now_ns, CallerName caller, std::string_view key, const Counts& counts);
  std::array<Row*, 3> rows_of_watch(CallerName caller, std::string_view key);  // each may be null
  Rows add_rows(CallerName caller, std::string_view prefix, uint64_t load);
  Row* find_or_sample(Table& table, std::string_view name, uint64_t load);
  void advance(uint64_t now_ns);
  void prune(Table& table, size_t keep, bool only_idle);
  Counts sum(const Row& row, uint64_t now_ns, bool totals) const;

  Table callers_, prefixes_, pairs_;
  Row* last_pair_ = nullptr;  // consecutive calls often have the same caller and prefix
  uint64_t second_ = 0;
  size_t slot_ = 0;  // of second_ in Row::seconds
  uint64_t next_second_ns_ = 0;
  uint64_t sampler_ = 1;
};

}  // namespace quorate::load
