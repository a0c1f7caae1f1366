// Removes what a compaction has superseded from the index, the cache and the engine. It works in slices, from
// queues that the apply fills, and stops below the oldest running read.
//
// A sweep first trims the index up to a fixed revision. It then removes those records from the engine in the
// order of their revisions, so that an LSM engine rewrites each table once (ADR 59).
//
// [loop] Private to mvcc.
#pragma once

#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "mvcc/dead_records.h"
#include "mvcc/engine_writer.h"
#include "mvcc/index/key_index.h"
#include "mvcc/read/read_pins.h"
#include "mvcc/record_cache.h"
#include "mvcc/usage/prefix_counters.h"
#include "runtime/scope.h"
#include "telemetry/progress.h"

namespace quorate::mvcc {

class HistoryCompaction {
 public:
  // All are borrowed.
  HistoryCompaction(Runtime runtime, const StoreOptions& options, const State& state, const ReadPins& pins,
                    KeyIndex& index, RecordCache& cache, EngineWriter& writer,
                    PrefixCounters& prefix_counters)
      : runtime_(runtime),
        options_(options),
        state_(state),
        pins_(pins),
        index_(index),
        cache_(cache),
        writer_(writer),
        prefix_counters_(prefix_counters) {}
  ~HistoryCompaction() { end_callbacks(); }
  // No further slice begins. Afterwards any thread may destroy the object.
  void end_callbacks();

  // ---- For the apply and the start. `due` is the first compaction that removes the version. It must ascend,
  // except within load().
  void added(uint64_t logical_size) { logical_size_ += logical_size; }
  void superseded(KeyEntry* entry, int64_t due) {
    superseded_.push_back({due, entry});
    if (compaction_began_ns_) steps_owed_ += 4;  // to trim and remove two records
  }
  void buried(KeyEntry* entry, int64_t due);  // its newest version is a tombstone
  // Runs `add`, which reports the versions of the next revisions in any order.
  void load(const std::function<void()>& add);
  // A version that the start has found below the compacted revision. A key's must come in ascending order.
  void found_compacted(const KeyVersion& version) { dead_.add(version); }

  // After a start: continues the removals that the last process has left.
  void resume();
  // State::compacted has risen.
  void begin();
  void schedule_compaction(uint64_t delay_ns);
  // As in Store.
  void when_scrubbed(Task done);
  // Whether removals up to that revision are still to come, and no read holds them back.
  bool is_removing(int64_t compacted) const;

  // Of the records that were added and not removed.
  const uint64_t& logical_size() const { return logical_size_; }
  // The same without those that have left the index, so that the quota does not wait for the engine.
  uint64_t size_in_use() const { return logical_size_ - dead_.bytes(); }
  uint64_t removed_size() const { return removed_size_; }  // since the start
  uint64_t mean_record_size() const { return size_in_use() / (index_.entries() + superseded_.size() + 1); }

 private:
  // A version that compactions from `due` on drop: all of its key's versions that are due go with it.
  struct Superseded {
    int64_t due;
    KeyEntry* entry;
  };

  void compaction_slice();
  void report_progress(uint64_t removed);
  uint64_t pause_after_slice(uint64_t trimmed, uint64_t removed, uint32_t most);
  bool compact_one(int64_t limit, uint32_t* dropped);
  uint64_t remove_records(uint32_t most);  // from the engine; returns how many
  void compaction_done();

  const Runtime runtime_;
  const StoreOptions& options_;
  const State& state_;
  const ReadPins& pins_;
  KeyIndex& index_;
  RecordCache& cache_;
  EngineWriter& writer_;
  PrefixCounters& prefix_counters_;
  Scope scope_{runtime_.executor};

  uint64_t logical_size_ = 0, removed_size_ = 0;
  std::deque<Superseded> superseded_;  // due ascending
  std::deque<Superseded> buried_;      // tombstones, due ascending
  DeadRecords dead_;
  // The sweep trims up to here. If it followed later compactions, frequent ones would delay the removals.
  int64_t horizon_ = -1;
  int64_t scrubbed_ = -1;  // up to here everything superseded is gone
  TimerId compaction_timer_ = 0;
  uint64_t compactions_done_ = 0;
  std::optional<uint64_t> compaction_began_ns_;  // of the one that is under way
  std::optional<telemetry::Progress> compaction_progress_;
  uint64_t compaction_removed_ = 0;  // records
  uint64_t steps_owed_ = 0;          // trims and removals that it needs to keep up with the writes
  std::vector<std::pair<int64_t, Task>> when_scrubbed_;
};

}  // namespace quorate::mvcc
