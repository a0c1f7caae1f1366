// What LSM engines that implement SpaceReclaimer have in common. Compiled into the plugin; nothing of it
// crosses the boundary.
#pragma once

#include <algorithm>
#include <atomic>
#include <optional>
#include <string>
#include <vector>

#include "quorate/plugin/storage_space.h"

namespace quorate::plugin {

// Decides when a pass of compactions over all keys begins. A pass rewrites the live data at most, and begins
// when the garbage exceeds half of that plus `slack` bytes: so it writes at most two bytes per byte freed.
class ReclaimTrigger {
 public:
  explicit ReclaimTrigger(uint64_t slack) : slack_(slack) {}

  // [thread-safe] Call after a batch with deletions was written.
  void note_deletions() { has_deletions_ = true; }

  bool is_over_limit(uint64_t file_bytes, uint64_t live_bytes) const {
    return file_bytes > live_bytes + live_bytes / 2 + slack_;
  }

  // [serial] Whether to begin a pass now. Views that may still see the garbage are waited for, but no later
  // ones. `database` is a SharedDatabase.
  template <typename Database>
  bool is_due(uint64_t file_bytes, uint64_t live_bytes, Database& database) {
    if (!is_over_limit(file_bytes, live_bytes)) return false;
    if (!awaited_snapshots_) {
      if (!has_deletions_.exchange(false)) return false;  // the last pass freed all that can be freed
      awaited_snapshots_ = database.snapshots_taken();
    }
    if (database.holds_snapshot_among_first(*awaited_snapshots_)) return false;
    awaited_snapshots_.reset();
    return true;
  }

 private:
  const uint64_t slack_;
  std::atomic<bool> has_deletions_{true};  // since the last pass was due; unknown after opening
  std::optional<uint64_t> awaited_snapshots_;
};

// A table file. Both keys are inclusive.
struct TableExtent {
  std::string first_key;
  std::string last_key;
  uint64_t bytes = 0;
};

// The last key of a compaction step that begins after `after` and covers about `step_bytes` of `tables`.
// It is greater than `after` and at most `end`. REQUIRES: after < end.
inline std::string end_of_step(std::vector<TableExtent> tables, const std::string& after,
                               const std::string& end, uint64_t step_bytes) {
  std::sort(tables.begin(), tables.end(),
            [](const TableExtent& a, const TableExtent& b) { return a.last_key < b.last_key; });
  uint64_t bytes = 0;
  for (const TableExtent& table : tables) {
    if (table.last_key <= after) continue;
    bytes += table.bytes;
    if (bytes >= step_bytes) return std::min(table.last_key, end);
  }
  return end;
}

}  // namespace quorate::plugin
