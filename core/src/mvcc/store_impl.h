// How the parts of the store work together. Private to this folder; the contract is store.h.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "mvcc/engine_writer.h"
#include "mvcc/index/key_index.h"
#include "mvcc/read/cold_reader.h"
#include "mvcc/read/read_pins.h"
#include "mvcc/read/recent_counts.h"
#include "mvcc/read/recent_ranges.h"
#include "mvcc/reclaim_timer.h"
#include "mvcc/record_cache.h"
#include "mvcc/scrub.h"
#include "mvcc/slices.h"
#include "mvcc/store.h"
#include "mvcc/usage/prefix_counters.h"
#include "telemetry/progress.h"

namespace quorate {
class Turns;
}

namespace quorate::mvcc {

// A key that a read found, at the version it sees. The entry lives while the read is pinned; null: not known.
struct FoundKey {
  KeyEntry* entry = nullptr;
  KeyVersion version;
};

// How much of a Range is left to do once the index has been scanned.
struct RangePlan {
  explicit RangePlan(const RangeQuery& query);
  uint64_t scan_limit = 0;  // 0: none
  bool filtered = false;
  bool sorted = false;  // something other than key order is asked for
};
bool passes_filters(const RangeQuery& query, const KeyVersion& version);
int64_t sort_key(SortTarget target, const KeyVersion& version);  // not of keys and values
// Filters; sorts, unless by VALUE; cuts to the limit, unless sorting by VALUE is still to come. Answers
// `more`.
void apply_filters(const RangeQuery& query, std::vector<FoundKey>* found);
void sort_by_index(const RangeQuery& query, std::vector<FoundKey>* found);
bool cut_to_limit(const RangeQuery& query, size_t* size);

class ApplyImpl;
class Mend;
class ReadOp;
class Cursor;
class FetchOp;
class HistoryOp;
class HashOp;
class ValueOrder;

class StoreImpl final : public Store {
 public:
  StoreImpl(Runtime runtime, plugin::Engine* engine, std::string directory,
            std::vector<std::pair<std::string, std::string>> options, const StoreOptions& store_options,
            Events events);
  ~StoreImpl() override;

  // In recovery.cc. *bad_index_records: the error is theirs, so another store that rebuilds them may succeed.
  plugin::Status recover(bool rebuild_index_records, Recovered* out, bool* bad_index_records);
  void size_cache();
  Events take_events() { return writer_.take_events(); }

  std::span<const Event> apply(Index index, Term term, const std::function<void(Apply&)>& body) override;
  std::span<const Event> apply_part(const std::function<void(Apply&)>& body) override;
  bool in_parts() const override { return in_parts_; }
  bool must_pause_parts() const override { return writer_.must_pause_parts(); }
  void collect_events(bool collect) override { collect_events_ = collect; }
  Index applied() const override { return state_.applied; }
  int64_t revision() const override { return state_.revision; }
  int64_t compacted() const override { return state_.compacted; }
  std::shared_ptr<Apply> view() override;
  void range(const RangeQuery& query, RangeDone done, UniqueFunction<bool()> wanted = {}) override;
  std::shared_ptr<RangeCursor> cursor(const RangeQuery& query) override;
  std::optional<KeyVersion> get(std::string_view key) const override;
  void scan(const api::Interval& interval,
            const std::function<bool(std::string_view key, const KeyVersion&)>& visit,
            Walk* walk = nullptr) const override;
  void for_each_leased(const std::function<void(std::string_view key, int64_t lease)>& visit) const override;
  bool hot(const KeyVersion& version, Record* record) override;
  void fetch(std::vector<KeyVersion> versions, UniqueFunction<void(const Fetched&)> done,
             int64_t live_at = 0) override;
  void history(Revision from, uint64_t max_bytes, bool with_previous,
               UniqueFunction<void(History)> done) override;
  void changes(const ChangeQuery& query, UniqueFunction<void(const Changes&)> done) override;
  uint64_t estimate_changes(const ChangeQuery& query) const override;
  void compact(Apply& apply, int64_t revision) override;
  void when_scrubbed(Task done) override;
  void hash_kv(int64_t revision, UniqueFunction<void(const Hash&)> done,
               UniqueFunction<bool()> wanted) override;
  void hash_kv_bumped(int64_t revision, int64_t bump, UniqueFunction<void(const Hash&)> done,
                      UniqueFunction<bool()> wanted) override;
  void hash_all(UniqueFunction<void(const Hash&)> done, UniqueFunction<bool()> wanted) override;
  void freeze(UniqueFunction<void(const plugin::Status&, Frozen)> frozen,
              UniqueFunction<void(const Hash&)> hashed) override;
  void report_damage(const std::string& what) override { writer_.report_damage(what); }
  uint64_t state_hash() const override { return state_.state_hash; }
  std::optional<Proof> proof(int64_t from, int64_t to) const override {
    return writer_.ledger().proof(from, to);
  }
  uint64_t disk_size() const override { return writer_.disk_size(); }
  uint64_t logical_size() const override { return logical_size_; }
  uint64_t keys() const override { return index_.live(); }
  void usage(const UsageQuery& query, UniqueFunction<void(const Usage&)> done,
             UniqueFunction<bool()> wanted) override;
  const PrefixCounters& count_prefixes(const std::shared_ptr<const PrefixSet>& prefixes) override;
  uint64_t cache_bytes() const override { return cache_.bytes(); }
  Index synced_index() const override { return writer_.synced_index(); }
  uint64_t retained_bytes() const override { return writer_.kept_beside_largest(); }
  uint64_t reading_since_ns() const override { return writer_.reading_since_ns(); }
  uint64_t writing_since_ns() const override { return writer_.writing_since_ns(); }
  EngineState engine_state() const override { return writer_.state(); }
  const EngineStatistics& engine_statistics() const override { return writer_.statistics(); }
  void refresh_engine_statistics() override { writer_.refresh_statistics(); }
  void compact_engine(UniqueFunction<bool()> wanted, UniqueFunction<void(plugin::Status)> done) override;
  bool is_compacting_engine() const override { return !engine_compactions_.empty(); }
  plugin::Status close() override;
  void end_callbacks();  // for retire()

  // For tests: what is wrong with the index, or nothing.
  std::string verify_index() const { return index_.verify(); }
  uint64_t index_bytes() const { return index_.bytes(); }
  uint64_t running_reads() const { return pins_.count(); }

 private:
  friend class ApplyImpl;
  friend class Mend;
  friend class ReadOp;
  friend class Cursor;
  friend class PartBuilder;
  friend class ValueOrder;
  friend class FetchOp;
  friend class HistoryOp;
  friend class ChangesOp;
  friend class HashOp;
  friend class Recovery;
  friend class UsageScan;

  // A version that compactions from `due` on drop: all of its key's versions that are due go with it.
  struct Superseded {
    int64_t due;
    KeyEntry* entry;
  };

  struct Doomed {
    RecordKey key;
    uint64_t size;
  };

  struct EngineCompaction {
    UniqueFunction<bool()> wanted;
    UniqueFunction<void(plugin::Status)> done;
    size_t range = 0;              // the next one
    std::vector<int64_t> borders;  // between the ranges
    uint64_t began_ns = 0;
  };
  void begin_engine_compaction(int64_t compacted);
  void compact_next_range();
  void end_engine_compaction(const plugin::Status& status);

  // Runs `task` on the loop in a later turn, unless the store is gone by then.
  template <typename F>
  void post(F task) {
    runtime_.executor->post(guarded(std::move(task)));
  }
  // The same for a part of long work, of which a turn has little.
  template <typename F>
  void post_slice(F task) {
    slices_->add(guarded(std::move(task)));
  }
  template <typename F>
  auto guarded(F task) {
    return [alive = std::weak_ptr<bool>(alive_), task = std::move(task)]() mutable {
      if (!alive.expired()) task();
    };
  }

  // `held`: from this revision on nothing is compacted now.
  std::shared_ptr<Cursor> make_cursor(const RangeQuery& query, int64_t held = INT64_MAX);
  ReadPins::Pin pin_reads(int64_t revision) { return pins_.pin(revision); }
  // Null, or where the record is in memory; a found one that ages is added to the cache again.
  const uint8_t* find_in_memory(FoundKey& item);
  void remember(FoundKey& item, plugin::ByteView record);
  Fetched failed_read(Revision revision, const plugin::Status& status);  // reports damage
  ReadError check_revision(int64_t* revision) const;
  uint64_t mean_record_size() const { return logical_size_ / (index_.entries() + superseded_.size() + 1); }

  // compaction.cc
  void superseded(KeyEntry* entry, int64_t due) {
    superseded_.push_back({due, entry});
    if (compaction_began_ns_) removals_owed_ += 2;
  }
  void buried(KeyEntry* entry, int64_t due);
  void schedule_compaction(uint64_t delay_ns);
  void compaction_slice();
  uint64_t pause_after_slice(bool was_full);
  bool compact_one(int64_t limit, uint32_t* dropped);
  uint32_t remove_records(std::deque<Doomed>* records, uint32_t most);  // from the engine; returns how many
  void compaction_done();

  void count_prefixes_slice();
  void forget_events();
  // The live version of a key, and the live keys, at that revision, which an apply under way has not
  // published.
  std::optional<KeyVersion> get_at(int64_t revision, std::string_view key) const;
  void scan_at(int64_t revision, const api::Interval& interval,
               const std::function<bool(std::string_view key, const KeyVersion&)>& visit, Walk* walk) const;

  Runtime runtime_;
  StoreOptions options_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  State state_;
  EngineWriter writer_;
  Scrub scrub_;
  KeyIndex index_;
  RecordCache cache_;
  RecentRanges recent_ranges_;
  RecentCounts recent_counts_;
  ColdReader cold_;
  ReadPins pins_;
  std::shared_ptr<Slices> slices_;
  std::shared_ptr<Turns> turns_;  // of large orders
  std::shared_ptr<Turns> hash_turns_;
  std::shared_ptr<Turns> usage_turns_;
  std::unique_ptr<ApplyImpl> apply_;
  bool in_parts_ = false;  // the index holds versions above state_.revision
  std::vector<Event> events_;
  bool collect_events_ = true;
  uint64_t logical_size_ = 0;
  uint64_t removed_size_ = 0;  // what compaction has taken from it since the start
  PrefixCounters prefix_counters_;
  bool is_counting_prefixes_ = false;
  ReclaimTimer reclaim_timer_{runtime_, &writer_, &logical_size_};

  std::deque<Superseded> superseded_;  // due ascending
  std::deque<Superseded> buried_;      // tombstones, due ascending
  // Found superseded at recovery: not in the index. A key's in ascending order, and removed in it: were a
  // tombstone to go before what it buries, a crash between the two would bring the key back.
  std::deque<Doomed> doomed_;
  std::deque<Doomed> collected_;  // left the index in this compaction, and are still in the engine
  uint64_t collected_bytes_ = 0;
  int64_t scrubbed_ = -1;  // up to here everything superseded is gone
  TimerId compaction_timer_ = 0;
  uint64_t compactions_done_ = 0;
  std::optional<uint64_t> compaction_began_ns_;  // of the one that is under way
  std::optional<telemetry::Progress> compaction_progress_;
  uint64_t compaction_removed_ = 0;  // records
  uint64_t removals_owed_ = 0;       // that it makes without a pause
  std::vector<std::pair<int64_t, Task>> when_scrubbed_;
  std::deque<EngineCompaction> engine_compactions_;  // the first is under way
};

inline uint64_t logical_record_size(const KeyVersion& v) {
  return (v.tombstone ? kTombstoneKeySize : kRevisionKeySize) + v.record_size;
}

}  // namespace quorate::mvcc
