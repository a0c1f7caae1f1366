// The multi-version store: etcd's data model over any engine.
//
// The engine holds records, revision (main, sub; big-endian, with a tombstone mark) → encoded mvccpb.KeyValue
// and a checksum bound to the revision, and a keyspace of small meta records. Above it, in memory: a counted
// B+tree over keys (KeyIndex), a cache of records with a byte budget (RecordCache) and the batches that the
// engine has not synced yet (UnsyncedBatches). A put is therefore an append; a Range reply is a header plus
// stored bytes.
//
// Everything here is [loop] unless said otherwise. Nothing blocks, except open() and close(): engine writes,
// syncs and cold reads run on the executor's helper lanes. Apply is a pure function of the log: no method of
// Apply looks at a clock, an option or a size on the disk.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "api/ranges.h"
#include "base/types.h"
#include "mvcc/apply_types.h"
#include "mvcc/range_types.h"
#include "mvcc/records.h"
#include "mvcc/store_options.h"
#include "mvcc/types.h"
#include "quorate/base/function.h"
#include "quorate/plugin/storage.h"
#include "quorate/runtime.h"

namespace quorate::mvcc {

class PrefixCounters;
class PrefixSet;
struct Usage;
struct UsageQuery;

class Store {
 public:
  // Called on the loop after a change of the engine's state, and when the synced index has moved.
  struct Events {
    UniqueFunction<void(Index)> on_synced;  // the log may be cut up to here
    UniqueFunction<void(EngineState, const std::string& why)> on_engine;
    // What the engine holds is not what was written: a read has found it, which is answered with kCorrupt, or
    // the scrub.
    UniqueFunction<void(const std::string& what)> on_damage;
    // The scrub has found some revisions as they should be: to be compared with other members'.
    UniqueFunction<void(const Proof&)> on_proof;
    UniqueFunction<void()> on_parts_may_go_on;  // must_pause_parts() is no longer true
  };

  // Blocking; before the loop runs, or on a helper thread: then nobody else may use the
  // directory, and the store belongs to the loop from its return on. Opens the engine in `directory`,
  // rebuilds index (and a part of the cache) from it. With index records it reads no value, so it neither
  // fills the cache nor finds a damaged record.
  static plugin::Status open(Runtime, plugin::Engine*, std::string directory,
                             std::vector<std::pair<std::string, std::string>> options, const StoreOptions&,
                             Events, std::unique_ptr<Store>* out, Recovered*);
  virtual ~Store() = default;

  // ---- Apply. Entries come in log order, each exactly once.
  // Runs `body` as the apply of entry (index, term) and publishes its changes: revision + 1 if it changed a
  // key, whatever it changed in meta, and the applied (index, term), all in one atomic batch. The events of
  // the entry, in order of sub revision, live until the next apply.
  virtual std::span<const Event> apply(Index index, Term term, const std::function<void(Apply&)>& body) = 0;
  // A part of the apply of the next entry, for what would stop the loop for too long as a whole. Other turns
  // of the loop may follow, and further parts; apply() is the last one. Until then everybody else sees the
  // state before the entry, and a store that is closed, or opened after a crash, has not applied it.
  // `body` is given the same Apply each time. The events of this part, as above, are of a revision that is
  // not published.
  virtual std::span<const Event> apply_part(const std::function<void(Apply&)>& body) = 0;
  virtual bool in_parts() const = 0;  // such an entry has begun
  // The engine is behind: the next part should wait, so that the entry's memory stays bounded. Not while the
  // engine has failed or lacks space, since a delete may be the cure.
  virtual bool must_pause_parts() const = 0;
  // Whether apply() answers events, as it does at first. Where nobody watches they would be a copy of every
  // change for nothing.
  virtual void collect_events(bool collect) = 0;
  virtual const State& state() const = 0;
  Index applied() const { return state().applied; }
  int64_t revision() const { return state().revision; }
  int64_t compacted() const { return state().compacted; }  // -1: never, as etcd reports it

  // ---- Reads.
  // The current state, as an apply that changes nothing sees it. It is only read (get, scan, count, range),
  // which is an assertion, also in later turns of the loop: what it shows stays readable as long as it is
  // held. REQUIRES: the store lives when it is asked.
  virtual std::shared_ptr<Apply> view() = 0;
  // `done` is called before range() returns when every record is in memory, later on the loop otherwise. It
  // is let go of if `wanted` says meanwhile that nobody waits any more.
  virtual void range(const RangeQuery&, RangeDone done, UniqueFunction<bool()> wanted = {}) = 0;
  // For what an apply has postponed: to be called before the next turn of the loop.
  virtual std::shared_ptr<RangeCursor> cursor(const RangeQuery&) = 0;
  // The live version of a key at the current revision, and, if it is in memory, its record (valid until the
  // next call).
  virtual std::optional<KeyVersion> get(std::string_view key) const = 0;
  // Calls visit for each live key in order, until it answers false, or the walk is over; as of the current
  // revision.
  virtual void scan(const api::Interval&,
                    const std::function<bool(std::string_view key, const KeyVersion&)>& visit,
                    Walk* walk = nullptr) const = 0;
  // Every live key that is attached to a lease, in key order: what the lessor is rebuilt from after open().
  void for_each_leased(const std::function<void(std::string_view key, int64_t lease)>&) const;
  // The record of a version, if it is in memory.
  virtual bool hot(const KeyVersion&, Record* record) = 0;
  // The records of these versions, in order. An absent one (compacted meanwhile) comes as an empty Record.
  using Fetched = mvcc::Fetched;
  // If all of them were still live at the revision `live_at`, compaction may go on up to there meanwhile.
  virtual void fetch(std::vector<KeyVersion> versions, UniqueFunction<void(const Fetched&)> done,
                     int64_t live_at = 0) = 0;

  // ---- History, for watchers that are behind. Events of [from, current], oldest first, at most about
  // `max_bytes`: whole revisions, unless one alone is more. `next`: where to go on; {current + 1, 0}: caught
  // up as of the call.
  struct History {
    ReadError error = ReadError::kNone;
    std::string text;
    std::vector<Event> events;  // `previous` filled when with_previous
    Revision next;
    int64_t current = 0;
  };
  virtual void history(Revision from, uint64_t max_bytes, bool with_previous,
                       UniqueFunction<void(History)> done) = 0;
  // Costs what it returns, plus the cheaper of a walk over the interval's keys and a scan of the revisions
  // that it covers. `done` may be called before this returns. The query's keys are copied.
  virtual void changes(const ChangeQuery&, UniqueFunction<void(const Changes&)> done) = 0;
  // Roughly the `max_bytes` that would return all of them, in bounded time. 0 only if there are none.
  virtual uint64_t estimate_changes(const ChangeQuery&) const = 0;

  // ---- Compaction: logical now (inside an apply, through `apply`), physical in slices.
  // REQUIRES: called within `body` of apply(); compacted() < revision <= this->revision().
  virtual void compact(Apply&, int64_t revision) = 0;
  // Calls `done` once everything up to compacted() is physically gone.
  virtual void when_scrubbed(Task done) = 0;
  // Whether that work is under way, and no read holds it back.
  virtual bool is_compacting() const = 0;

  // ---- Hashes.
  // CRC-32C exactly as etcd's HashKV (3.7.1) at `revision` (0: current).
  struct Hash {
    ReadError error = ReadError::kNone;
    std::string text;
    uint32_t hash = 0;
    int64_t revision = 0;  // that was hashed
    int64_t compacted = -1;
    int64_t current_revision = 0;  // when it was asked
    uint32_t bumped_hash = 0;      // see hash_kv_bumped()
    bool has_live_keys = false;
  };
  // One after the other, and not at all if `wanted` says so when it is its turn: `done` is then let go of.
  void hash_kv(int64_t revision, UniqueFunction<void(const Hash&)> done, UniqueFunction<bool()> wanted = {}) {
    hash_kv_bumped(revision, 0, std::move(done), std::move(wanted));
  }
  // Also gives the hash of an etcd that has the same keys, and the empty record that `etcdutl snapshot
  // restore
  // --bump-revision` leaves at the revision `bump`. With 0, bumped_hash is not set.
  virtual void hash_kv_bumped(int64_t revision, int64_t bump, UniqueFunction<void(const Hash&)> done,
                              UniqueFunction<bool()> wanted) = 0;
  // Of everything the engine holds (Maintenance.Hash).
  virtual void hash_all(UniqueFunction<void(const Hash&)> done, UniqueFunction<bool()> wanted = {}) = 0;
  // Chains the effects of every apply; equal on all members at an equal applied index, however far each
  // compacted.
  uint64_t state_hash() const { return state().state_hash; }

  // What the scrub has found in these revisions, if that is still so; see on_proof.
  virtual std::optional<Proof> proof(int64_t from, int64_t to) const = 0;

  // ---- Snapshots.
  // The engine's contents at one moment, with all that was applied when freeze() was called, and perhaps
  // more.
  struct Frozen {
    plugin::Ref<plugin::ReadView> view;  // any thread; view_expired once the engine was closed or reopened
    State state;                         // of that moment; the view holds it, too
    // The number of the view's records, and their logical_size(), are these or a little less.
    uint64_t max_records = 0, max_logical_size = 0;
  };
  // The view does not see later compactions.
  virtual void freeze(UniqueFunction<void(const plugin::Status&, Frozen)> frozen) = 0;
  // For damage that the reader of a frozen view has found; see Events::on_damage.
  virtual void report_damage(const std::string& what) = 0;

  // ---- Space.
  virtual uint64_t disk_size() const = 0;     // of the engine; refreshed now and then
  virtual uint64_t logical_size() const = 0;  // sum of the indexed records' sizes: what the quota counts
  virtual uint64_t keys() const = 0;          // live, after what has been applied in parts
  // Sums logical_size() by prefix (usage/tree.h), from the index, in slices, one scan at a time. `done` is
  // let go of once `wanted` says that nobody waits.
  virtual void usage(const UsageQuery&, UniqueFunction<void(const Usage&)> done,
                     UniqueFunction<bool()> wanted) = 0;
  // The same sums for these prefixes (usage/prefix_counters.h), kept up to date until the call names another
  // set. Null: none.
  virtual const PrefixCounters& count_prefixes(const std::shared_ptr<const PrefixSet>&) = 0;
  virtual uint64_t cache_bytes() const = 0;
  virtual Index synced_index() const = 0;
  // Of the batches that are kept until they are synced, which the caller limits: without the largest entry
  // that was applied in parts, so that this keeps nobody else from writing.
  virtual uint64_t retained_bytes() const = 0;
  // Whether a read takes more than one loop iteration. A cursor whose client has paused counts for a while.
  virtual bool has_running_reads() const = 0;
  // Since when one slice of a read has been the oldest, and when the oldest write or sync in flight began.
  // On the loop's clock; UINT64_MAX: there is none.
  virtual uint64_t reading_since_ns() const = 0;
  virtual uint64_t writing_since_ns() const = 0;
  virtual EngineState engine_state() const = 0;
  // Those of the engine's statistics that are numbers, as of open() or the last refresh. A refresh runs on a
  // worker thread.
  using EngineStatistics = std::map<std::string, double>;
  virtual const EngineStatistics& engine_statistics() const = 0;
  virtual void refresh_engine_statistics() = 0;
  // Defragment: gives space back, online; one after the other, if `wanted` still says so when it is its turn.
  virtual void compact_engine(UniqueFunction<bool()> wanted, UniqueFunction<void(plugin::Status)> done) = 0;
  virtual bool is_compacting_engine() const = 0;

  // Writes and syncs everything, then closes the engine. Blocking; after the loop has ended.
  virtual plugin::Status close() = 0;

  // Ends a store that is not needed any more while the loop goes on: no callback comes from now on, reads
  // that wait are dropped. The answer frees it and closes its engine; it blocks, and runs on Lane::kEngine,
  // behind what that lane still does for the store.
  static Task retire(std::unique_ptr<Store> store);
};

}  // namespace quorate::mvcc
