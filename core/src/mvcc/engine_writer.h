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

#include "mvcc/engine_session.h"
#include "mvcc/ledger.h"
#include "mvcc/records.h"
#include "mvcc/store.h"
#include "mvcc/unsynced_batches.h"
#include "telemetry/node_metrics.h"

namespace quorate::mvcc {

class EngineWriter {
 public:
  EngineWriter(Runtime runtime, EngineSession& engine, const StoreOptions& store_options,
               Store::Events& events);
  ~EngineWriter();
  EngineWriter(const EngineWriter&) = delete;
  EngineWriter& operator=(const EngineWriter&) = delete;

  // After EngineSession::make_writable(), when nothing else of the caller touches the writer any more: events
  // of the engine's own threads count from here on.
  void start(const State& state);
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
  WriteBatch& batch() { return kept_.open(); }
  void end_entry(const State& state);
  // The entry that begins now comes in parts. Its batch stays open until split() or end_entry(), whoever
  // wants to flush. If the end never comes, the log has the entry, and close() or the next start removes its
  // records.
  void hold();
  // Between two parts: seals the batch if it is large. REQUIRES: it has no change of a meta record.
  void split();
  // As in Store.
  bool must_pause_parts() const {
    return engine_.state() == EngineState::kHealthy && kept_.largest_entry_bytes() >= limits_.unsynced_bytes;
  }
  // Whether a healthy engine has so much to sync that clients' writes may soon be refused.
  bool is_behind() const {
    return engine_.state() == EngineState::kHealthy && kept_.bytes() > limits_.unsynced_bytes;
  }
  // The end of changes that belong to no entry (compaction).
  void end_changes();

  // ---- Reading what is kept.
  const UnsyncedBatches& kept() const { return kept_; }

  // ---- Progress.
  // Calls `done` once everything up to this moment is in the engine (not: synced).
  void when_written(Task done);
  // The same, or with false once the engine has no space for it, which may last.
  void when_written_or_full(UniqueFunction<void(bool written)> done);
  // Makes that happen soon.
  void flush();
  // Writes and syncs everything up to this moment, then calls `done`; also calls it if the engine fails to.
  void sync_now(Task done);

  // As in Store.
  uint64_t writing_since_ns() const;
  Index synced_index() const { return synced_index_; }

  telemetry::StoreMetrics& metrics() const { return *limits_.metrics; }
  Clock& stopwatch() const { return *limits_.stopwatch; }

 private:
  struct Job;

  void changed();
  // Whether entries (from, to] are reason enough for the next step towards a sync.
  bool due(Index from, Index to) const {
    return limits_.sync_entries != 0 && to > from && to.value - from.value >= limits_.sync_entries;
  }
  bool may_write() const;
  void seal();
  void seal_batch();
  void start_write();
  void on_written(Job& job);
  void await_written(bool waits_for_space, UniqueFunction<void(bool written)> done);
  void arm_sync();
  void start_sync();
  void sync_written(Task done);
  void on_durable(uint64_t number);
  void fail(const plugin::Status& status);
  void set_state(EngineState state, std::string why);
  uint64_t space_needed() const;  // before a full disk is worth another attempt
  void retry_later();
  void try_reopen();
  void on_reopened(const State& state);
  void notify_written();

  Runtime runtime_;
  EngineSession& engine_;
  const StoreOptions& limits_;
  Store::Events& events_;
  Scope scope_{runtime_.executor};

  UnsyncedBatches kept_;
  Ledger ledger_;
  IndexRecords index_records_ = IndexRecords::kNone;
  State entry_state_;            // as of the last entry
  bool dirty_ = false;           // the filling batch is worth sealing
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
  bool writing_ = false;
  bool syncing_ = false;
  struct Waiting {
    uint64_t batch = 0;
    bool waits_for_space = true;
    UniqueFunction<void(bool written)> done;
  };
  std::deque<Waiting> when_written_;
  std::vector<Task> after_sync_;  // wait for the sync in flight
};

}  // namespace quorate::mvcc
