// Carries batches into the engine, and them again when it failed.
//
//   open ──seal──▶ sealed ──write──▶ written ──sync──▶ released
//                    ▲                  │
//                    └──── reopened ────┘     what a reopened engine lacks is written again; nothing twice,
//                    because
//                                             its state record names the last batch it has
//
// One batch is being filled; it is sealed at write_bytes or write_interval. Sealed ones are written in order
// on Lane::kEngine; every sync_bytes or sync_interval the engine is synced on Lane::kEngineSync, and what it
// then holds for good is released. Up to there every record can be read from the kept batches. [loop] unless
// said otherwise.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "mvcc/ledger.h"
#include "mvcc/records.h"
#include "mvcc/store.h"
#include "mvcc/write_batch.h"
#include "telemetry/node_metrics.h"

namespace quorate::mvcc {

class EngineWriter {
 public:
  EngineWriter(Runtime runtime, plugin::Engine* engine, std::string directory,
               std::vector<std::pair<std::string, std::string>> options, const StoreOptions& store_options,
               Store::Events events);
  ~EngineWriter();
  EngineWriter(const EngineWriter&) = delete;
  EngineWriter& operator=(const EngineWriter&) = delete;

  // Blocking; before the loop runs. *state is what the engine holds; *fresh: it holds nothing at all.
  // Adds or removes index records as the options say; `rebuild_index_records` replaces those that exist.
  plugin::Status open(State* state, bool* fresh, bool rebuild_index_records);
  // With StoreOptions::accept, open() may have left the engine read-only and unconverted. This completes it.
  plugin::Status make_writable(State* state, bool rebuild_index_records);
  // After a failed start: gives the events back, for another attempt.
  Store::Events take_events() { return std::move(events_); }
  // Blocking; after open().
  plugin::Status open_view(plugin::Ref<plugin::ReadView>* out) { return open_view(store_.get(), out); }
  // After open(), when nothing else of the caller touches the writer any more: events of the engine's own
  // threads count from here on.
  void listen();
  // Any thread. A store that answers ok and gives no view is an error. REQUIRES: *out is empty.
  static plugin::Status open_view(plugin::Store* store, plugin::Ref<plugin::ReadView>* out);
  // What the engine holds; any thread.
  static plugin::Status read_state(plugin::Store* store, State* state, bool* fresh);
  static plugin::Status read_state(plugin::ReadView* view, State* state, bool* fresh);
  void report_damage(const std::string& what) {
    if (events_.on_damage) events_.on_damage(what);
  }
  void report_proof(const Proof& proof) {
    if (events_.on_proof) events_.on_proof(proof);
  }
  // Stops maintaining the index records, and makes the next start rebuild them.
  void abandon_index_records(const std::string& why);
  // What the engine must hold once it has all batches that were sealed. The start fills it.
  Ledger& ledger() { return ledger_; }
  const Ledger& ledger() const { return ledger_; }
  // [loop] Nothing is called back or begun any more; what helper threads do goes on.
  void end_callbacks();
  // Blocking; after the loop has ended and all offloaded work has been done or dropped.
  plugin::Status close();

  // ---- Filling. Records of an entry, then end_entry(). Only hold() lets an entry span batches.
  WriteBatch& batch() { return *filling_; }
  void end_entry(const State& state);
  // The entry that begins now comes in parts. Its batch stays open until split() or end_entry(), whoever
  // wants to flush. If the end never comes, the log has the entry, and close() or the next start removes its
  // records.
  void hold();
  // Between two parts: seals the batch if it is large. REQUIRES: it has no change of a meta record.
  void split();
  // As in Store.
  bool must_pause_parts() const {
    return state_ == EngineState::kHealthy && largest_held_ >= limits_.unsynced_bytes;
  }
  // The end of changes that belong to no entry (compaction).
  void end_changes();

  // ---- Reading what is kept.
  bool find(Revision revision, plugin::ByteView* record) const;
  // The first record that is kept; so are all later ones, and the engine has all earlier ones. INT64_MAX as
  // its main revision: none.
  Revision kept_from() const;
  bool keeps_batches_after(uint64_t number) const {
    return (kept_.empty() ? filling_ : kept_.front().batch)->number() <= number + 1;
  }
  // The engine's last batch, if the start had no space and nothing has been written since. The engine may
  // then still hold a partial entry, which is removed before the first write.
  std::optional<uint64_t> batch_at_full_start() const { return batch_at_full_start_; }
  // Calls visit(const WriteBatch::Kept&) for each kept record from there on, ascending, until it answers
  // false.
  template <typename F>
  void scan(Revision from, F&& visit) const {
    for (const auto& slot : kept_)
      if (!scan_batch(*slot.batch, from, visit)) return;
    scan_batch(*filling_, from, visit);
  }

  // ---- Reading the engine. A lease of its handle: the engine is not reopened while one is out.
  class Handle {
   public:
    Handle() = default;
    Handle(Handle&& o) noexcept
        : writer_(std::exchange(o.writer_, nullptr)),
          alive_(std::move(o.alive_)),
          store_(std::move(o.store_)) {}
    Handle& operator=(Handle&& o) noexcept {
      std::swap(writer_, o.writer_);
      std::swap(alive_, o.alive_);
      std::swap(store_, o.store_);
      return *this;
    }
    ~Handle();
    plugin::Store* get() const { return store_.get(); }

   private:
    friend class EngineWriter;
    EngineWriter* writer_ = nullptr;
    std::weak_ptr<bool> alive_;
    plugin::Ref<plugin::Store> store_;
  };
  // Calls `use` now or, while the engine is being reopened, once that has ended. A handle without a store:
  // the engine could not be opened.
  void with_engine(UniqueFunction<void(Handle)> use);

  // ---- Progress.
  // Calls `done` once everything up to this moment is in the engine (not: synced).
  void when_written(Task done);
  // The same, or with false once the engine has no space for it, which may last.
  void when_written_or_full(UniqueFunction<void(bool written)> done);
  // Makes that happen soon.
  void flush();
  // Writes and syncs everything up to this moment, then calls `done`; also calls it if the engine fails to.
  void sync_now(Task done);

  // Around each read on Lane::kRead that a client or the apply waits for. It returns to the loop after
  // kReadSliceNs, so that its progress shows and other reads get the thread.
  static constexpr uint64_t kReadSliceNs = 20'000'000;
  void begin_read();
  void end_read();
  // As in Store.
  uint64_t reading_since_ns() const { return reads_ != 0 ? read_progress_ns_ : UINT64_MAX; }
  uint64_t writing_since_ns() const;

  EngineState state() const { return state_; }
  const std::string& why() const { return why_; }
  uint64_t kept_bytes() const { return kept_bytes_ + filling_->bytes(); }
  // Without the largest entry that came in parts: a limit of kept batches is not for it.
  uint64_t kept_beside_largest() const {
    return kept_bytes() - std::max(largest_held_, held_ ? filling_->bytes() : 0);
  }
  Index synced_index() const { return synced_index_; }
  uint64_t disk_size() const { return disk_size_; }
  // Calls `done` once disk_size() is up to date, or at once if the engine is not open.
  void refresh_disk_size(Task done);
  // Why a Handle has no store: busy if the engine is waiting for file descriptors, otherwise io.
  plugin::Status not_open() const;
  const Store::EngineStatistics& statistics() const { return statistics_; }
  void refresh_statistics();  // later

  telemetry::StoreMetrics& metrics() const { return *limits_.metrics; }
  Clock& stopwatch() const { return *limits_.stopwatch; }

 private:
  enum class Phase : uint32_t { kSealed, kWriting, kWritten };
  struct Slot {
    std::unique_ptr<WriteBatch> batch;
    Phase phase = Phase::kSealed;
    Revision newest;  // of the records up to and including this batch
    Index held;       // the entry in parts whose records it has; 0: none
  };
  struct Job;
  class EventSink;

  template <typename F>
  static bool scan_batch(const WriteBatch& batch, Revision from, F& visit) {
    const auto& records = batch.records();
    if (records.empty() || records.back().revision < from) return true;
    auto at = std::lower_bound(records.begin(), records.end(), from,
                               [](const WriteBatch::Kept& kept, Revision r) { return kept.revision < r; });
    for (; at != records.end(); ++at)
      if (!visit(*at)) return false;
    return true;
  }

  plugin::Status open_engine(plugin::Ref<plugin::Store>* store,
                             bool read_only = false);  // any thread; serial
  plugin::Status open_for_writing(State* state, bool* fresh, bool rebuild_index_records);
  // On any thread; serial.
  plugin::Status open_with_state(plugin::Ref<plugin::Store>* store, State* state, bool* fresh);
  plugin::Status open_without_partial_entry(plugin::Ref<plugin::Store>* store, State* state, bool* fresh);
  plugin::Status convert(State* state, bool fresh, bool rebuild);
  // Wraps a continuation so that it does nothing once the writer is gone.
  template <typename F>
  auto guarded(F f) {
    return [alive = std::weak_ptr<bool>(alive_), f = std::move(f)]() mutable {
      if (!alive.expired()) f();
    };
  }

  void changed();
  // Whether entries (from, to] are reason enough for the next step towards a sync.
  bool due(Index from, Index to) const {
    return limits_.sync_entries != 0 && to > from && to.value - from.value >= limits_.sync_entries;
  }
  void seal();
  void seal_batch();
  void count_held();
  void start_write();
  void on_written(Job& job);
  void await_written(bool waits_for_space, UniqueFunction<void(bool written)> done);
  void arm_sync();
  void start_sync();
  void sync_written(Task done);
  void on_durable(uint64_t number);
  void release(size_t count);
  void fail(const plugin::Status& status);
  void set_state(EngineState state, std::string why);
  uint64_t space_needed() const;  // before a full disk is worth another attempt
  void retry_later();
  void try_reopen();
  void on_reopened(Job& job);
  void notify_written();

  Runtime runtime_;
  plugin::Ref<plugin::Engine> engine_;
  std::string directory_;
  std::vector<std::pair<std::string, std::string>> options_;
  StoreOptions limits_;
  Store::Events events_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  std::unique_ptr<EventSink> sink_;
  plugin::Ref<plugin::Store> store_;

  std::unique_ptr<WriteBatch> filling_;
  Ledger ledger_;
  IndexRecords index_records_ = IndexRecords::kNone;
  State entry_state_;      // as of the last entry
  bool dirty_ = false;     // the filling batch is worth sealing
  bool held_ = false;      // and has a part of an entry
  Index held_entry_;       // the entry in parts of which it has one, or the end; 0: none
  std::deque<Slot> kept_;  // ascending numbers
  uint64_t kept_bytes_ = 0;
  uint64_t largest_held_ = 0;    // of them, the most that one entry in parts has
  uint64_t written_number_ = 0;  // the last batch that the engine has
  uint64_t synced_number_ = 0;
  Index synced_index_;
  uint64_t unsynced_bytes_ = 0;
  Index sealed_index_;   // the last entry of the batches sealed ...
  Index written_index_;  // ... of those the engine has ...
  Index syncing_index_;  // ... and of those it was last told to sync
  TimerId seal_timer_ = 0;
  TimerId sync_timer_ = 0;
  uint64_t sync_at_ns_ = 0;     // when it is due
  uint64_t sync_began_ns_ = 0;  // the last one
  TimerId retry_timer_ = 0;
  uint64_t retry_delay_ns_ = 0;
  uint64_t write_began_ns_ = 0;
  uint64_t reads_ = 0;
  uint64_t read_progress_ns_ = 0;  // when the last one ended, or the first began
  bool writing_ = false;
  bool syncing_ = false;
  bool poisoned_ = false;  // the handle must be closed and opened again before the next write
  bool reopening_ = false;
  uint32_t handles_ = 0;
  std::vector<UniqueFunction<void(Handle)>> waiting_;  // for the end of reopening
  struct Waiting {
    uint64_t batch = 0;
    bool waits_for_space = true;
    UniqueFunction<void(bool written)> done;
  };
  std::deque<Waiting> when_written_;
  EngineState state_ = EngineState::kHealthy;
  std::string why_;
  uint64_t disk_size_ = 0;
  uint64_t size_refreshes_ = 0;
  std::vector<Task> after_sync_;    // wait for the sync in flight
  bool lacks_descriptors_ = false;  // the last attempt to reopen the engine
  Store::EngineStatistics statistics_;
  bool reading_statistics_ = false;
  bool is_read_only_ = false;
  std::optional<uint64_t> batch_at_full_start_;
  bool closed_ = false;
};

}  // namespace quorate::mvcc
