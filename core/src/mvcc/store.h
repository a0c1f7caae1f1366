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
#include "mvcc/records.h"
#include "mvcc/types.h"
#include "quorate/base/function.h"
#include "quorate/plugin/storage.h"
#include "quorate/runtime.h"

namespace quorate::telemetry {
struct StoreMetrics;
}

namespace quorate::mvcc {

class PrefixCounters;
class PrefixSet;
struct Usage;
struct UsageQuery;

enum class ReadError : uint32_t {
  kNone = 0,
  kCompacted,  // the revision is below the compacted one
  kFuture,     // the revision is above the current one
  kCorrupt,    // a record is damaged: DataLoss; `text` names it
  kEngine,     // the engine failed: Unavailable; `text` says how
  kStopped,
};

// A stored record: the encoded mvccpb.KeyValue, exactly as it goes into a reply. The bytes live for the
// callback only; copy or share what must live longer.
using Record = plugin::ByteView;

enum class SortTarget : uint32_t { kKey = 0, kVersion = 1, kCreate = 2, kMod = 3, kValue = 4 };
enum class SortOrder : uint32_t { kNone = 0, kAscend = 1, kDescend = 2 };

// A Range after validation (etcd-surface §1.3 "Range request evaluation order", steps 4 to 9).
struct RangeQuery {
  api::Interval interval;
  int64_t revision = 0;  // <= 0: current
  int64_t limit = 0;     // <= 0: none
  SortOrder order = SortOrder::kNone;
  SortTarget target = SortTarget::kKey;
  bool keys_only = false;
  bool count_only = false;
  int64_t min_mod = 0, max_mod = 0, min_create = 0, max_create = 0;  // 0: off
  // Not zero: what was there right before this change, which may be one within an entry. `revision` is
  // ignored then.
  Revision before;
  // An answer whose records take more bytes in a reply than this, or which are very many, is not put
  // together: its cursor reads it bit by bit. 0: off.
  uint64_t max_bytes = 0;

  bool has_bounds() const { return min_mod != 0 || max_mod != 0 || min_create != 0 || max_create != 0; }
  // How many keys the read looks at, of the `count` in its interval.
  uint64_t scanned(int64_t count) const {
    const bool stops =
        limit > 0 && !has_bounds() && target == SortTarget::kKey && order != SortOrder::kDescend;
    return static_cast<uint64_t>(stops && limit < count ? limit : count);
  }
};

// What a Range finds, before any record is read.
struct RangeTotals {
  ReadError error = ReadError::kNone;
  std::string text;              // of kCorrupt and kEngine
  int64_t current_revision = 0;  // of the store when it was asked, and so the header's: a watch from the one
                                 // behind it goes on where an answer at the current revision ends
  int64_t read_revision = 0;     // what is read at
  int64_t count = 0;
  bool more = false;
  int64_t records = 0;
  uint64_t bytes = 0;  // of them as fields of a reply (tag and length of each included)
};

struct Fetched {
  ReadError error = ReadError::kNone;
  std::string text;
  std::span<const Record> records;
  plugin::Buffer encoded;  // in place of `records`; see RangeCursor::encode_as()
};

// A Range whose records are read bit by bit, in the order of the answer, however many they are. In memory are
// only those asked for last, and, where the order is not that of the keys, a stretch of it
// (StoreOptions::order_bytes, or 4 bytes a key of the store, or as much as was read): such orders of many
// keys take turns. What it reads is held back from compaction.
//
// [loop] One question at a time; `done` may be called before the method returns, and is dropped with the
// store. Letting go of the last reference ends it.
class RangeCursor {
 public:
  virtual ~RangeCursor() = default;
  // First, and once.
  virtual void measure(UniqueFunction<void(const RangeTotals&)> done) = 0;
  // The next records: about `max_bytes` of them, but at least one; a large one comes alone. None: the end.
  virtual void next(uint64_t max_bytes, UniqueFunction<void(const Fetched&)> done) = 0;
  // Lets next() and again() answer a large part as Fetched::encoded: each record as this protobuf field.
  // REQUIRES: 0 < field < 16, and next() was not called yet.
  virtual void encode_as(uint32_t field) = 0;
  // The answer of the last next() again.
  virtual void again(UniqueFunction<void(const Fetched&)> done) = 0;
  // For another range of the same answer, which this one holds back from compaction as well if its revision
  // is not older. `measured`: what measure() has answered for it before; null: that comes first. Answers null
  // if the store is gone.
  virtual std::shared_ptr<RangeCursor> beside(const RangeQuery&, const RangeTotals* measured) = 0;
  // The client has fallen behind, or goes on. An order is given back if that takes a second. Half a minute
  // later compaction goes on: next() then answers kCompacted if it has taken what was to be read.
  virtual void rest(bool resting) = 0;
  // Nothing more will be asked; work that is under way ends soon.
  virtual void cancel() = 0;
};

struct RangeResult : RangeTotals {
  std::span<const Record> records;  // with keys_only: records without value (and, as 3.7 does, without lease)
  std::shared_ptr<RangeCursor> cursor;  // over max_bytes: reads them; measured already
};
using RangeDone = UniqueFunction<void(const RangeResult&)>;

// One change, as watchers get it.
struct Event {
  bool is_delete = false;
  Revision revision;
  plugin::Buffer record;  // encoded mvccpb.KeyValue; of a delete: key and mod_revision only
  std::string_view key;   // into `record`
  // The version before (of a delete: before its revision), unless compacted or absent; its record via
  // fetch().
  std::optional<KeyVersion> previous;
};

// The changes to some keys from a revision on.
struct ChangeQuery {
  api::Interval interval;
  Revision from;
  bool puts = true, deletes = true, with_previous = false;
  uint64_t max_bytes = 1;  // of the records, and some overhead for each; the last change may exceed it
};

// Like Event, with both records. `previous` is empty if it is absent, compacted or not asked for.
struct Change {
  Revision revision;
  bool is_delete = false;
  Record record, previous;
};

struct Changes {
  ReadError error = ReadError::kNone;
  std::string text;
  std::span<const Change> changes;  // all of [from, next), oldest first
  Revision next;                    // may lie within a revision; {current + 1, 0}: there are no more
  int64_t current = 0;              // when it was asked
};

// How far a walk over the keys may go at once, and where it then goes on.
struct Walk {
  uint64_t left = UINT64_MAX;       // keys that may still be looked at, deleted ones included
  std::optional<std::string> rest;  // set: it ended before this one
  bool step(std::string_view key) {
    if (left == 0) rest = key;
    if (left != 0) --left;
    return !rest;
  }
};

// The changes that one applied entry makes. Reads see the entry's own writes. Keys and values are copied.
// REQUIRES of the caller: leases exist, ignore_value keys exist: all checks that can fail come before the
// first write.
class Apply {
 public:
  virtual ~Apply() = default;
  virtual int64_t revision() const = 0;  // that reads see: the current one, plus 1 once something was changed
  virtual std::optional<KeyVersion> get(std::string_view key) const = 0;
  // Calls visit for each live key in order, until it answers false, or the walk is over.
  virtual void scan(const api::Interval&,
                    const std::function<bool(std::string_view key, const KeyVersion&)>& visit,
                    Walk* walk = nullptr) const = 0;
  virtual int64_t count(const api::Interval&) const = 0;
  // Returns the version that this put replaces, if any.
  virtual std::optional<KeyVersion> put(std::string_view key, std::string_view value, int64_t lease) = 0;
  // Deletes the live keys of the interval, as far as the walk goes; calls `deleted` for each, in key order,
  // with the version it had.
  virtual int64_t remove(const api::Interval&,
                         const std::function<void(std::string_view key, const KeyVersion&)>& deleted,
                         Walk* walk = nullptr) = 0;
  // A change to the meta keyspace (leases, alarms, members ...), in the same atomic batch. Empty value:
  // remove.
  virtual void set_meta(std::string_view key, std::string_view value) = 0;
  // Raises the revision without a change. REQUIRES: the entry changes no key, and compacts at the result.
  virtual void skip_revisions(int64_t count) = 0;
  // A Range as of this point of the entry (records may be cold: they are resolved by Store::fetch once the
  // entry has been committed; the versions named here stay readable until the entry's answers have been
  // sent).
  struct Item {
    std::string key;
    KeyVersion version;
  };
  struct Found {
    ReadError error = ReadError::kNone;
    int64_t count = 0;
    bool more = false;
    // Over max_bytes, or much to look through: left to a cursor, which is given the query and position().
    bool postponed = false;
    std::vector<Item> items;
  };
  // Sorting by VALUE is left to the caller, which has the records then. `revision` of the query is honoured.
  virtual Found range(const RangeQuery&) const = 0;
  // RangeQuery::before for what this apply sees now.
  virtual Revision position() const = 0;
};

// What open() found, for the node to restore its other state from.
struct Recovered {
  Index applied;
  Term applied_term;
  int64_t revision = 1;
  int64_t compacted = -1;  // never, as etcd reports it
  uint64_t keys = 0;
  std::vector<std::pair<std::string, std::string>> meta;  // the node's own meta records, by key
  uint64_t digest = 0;  // the sum of digest_of() over all records, if their values were read
};

struct StoreOptions {
  uint64_t cache_bytes = 224u << 20;          // budget of the record cache
  uint64_t sync_bytes = 32u << 20;            // the engine is synced every so many bytes ...
  uint64_t sync_interval_ns = 5'000'000'000;  // ... or so often ...
  uint64_t sync_entries = 0;                  // ... or after so many entries; 0: however many they are ...
  uint64_t sync_pause_ns = 0;                 // ... but for them alone not so soon after the last time
  uint64_t write_bytes = 256u << 10;          // the writer wakes at so many bytes ...
  uint64_t write_interval_ns = 10'000'000;    // ... or after so long
  uint32_t compaction_batch = 1000;           // records removed per slice
  uint64_t compaction_pause_ns = 10'000'000;  // between slices
  uint64_t load_run = 128u << 10;             // records, at most, that a start sorts at once
  uint64_t engine_range = 256u << 20;         // bytes, on average, that the engine compacts at once
  uint64_t order_bytes = 4u << 20;            // to sort a range in
  uint64_t scrub_interval_ns = 0;  // the engine is compared with what it was given, bit by bit; 0: never
  uint64_t scrub_pass_ns =
      86'400'000'000'000;  // a large store shortens that interval to be done in this time
  // Whether the engine is to hold index records; open() converts it. Empty: as it is found.
  std::optional<bool> index_records;
  bool is_volatile = false;  // the engine has kCapVolatile: batches are released once written
  // Given each newly opened engine before anything is read from it: for a volatile one, what core has kept.
  std::function<plugin::Status(plugin::Store*)> load;
  // Optional: an error refuses what open() has found. Until then the engine is open for reading only, if it
  // can be. Where that finds no database, this is asked whether an empty one would do.
  std::function<plugin::Status(const Recovered&)> accept;
  std::function<plugin::Status()> before_writing;    // optional; runs before open() may change a file
  bool checks_values = false;                        // open() reads them despite index records
  std::shared_ptr<telemetry::StoreMetrics> metrics;  // counted on the loop; may be null
  Clock* stopwatch = nullptr;                        // times work for them; null: the executor's clock
  uint32_t worker_threads = 0;                       // of Lane::kEncode; 0: the loop copies records
  uint64_t cold_read_bytes = 2u << 20;               // that are read from the engine at a time
  // If it is below cache_bytes, the cache exceeds it only as far as the live records need.
  uint64_t min_cache_bytes = UINT64_MAX;
  uint64_t part_bytes = 2u << 20;         // an entry in parts starts another batch after so many bytes ...
  uint64_t unsynced_bytes = 128u << 20;   // ... and pauses while so many are not synced; above sync_bytes
  bool compaction_follows_writes = true;  // it skips pauses, to remove twice what is superseded meanwhile
  std::function<void()> on_open_step;     // optional; open() has read some more records
};

// What writes to the engine meet. Below kFailed the store goes on: batches are kept, reads answered, and the
// engine is reopened and given what it lacks until it is healthy again.
enum class EngineState : uint32_t {
  kHealthy,
  kNoSpace,     // waiting for room on the disk
  kFailed,      // final: it lost more than is kept; the node must rebuild its state from the log
  kRecovering,  // an I/O error; being reopened
};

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
  // `frozen` comes first; `hashed`, unless that failed, when HashKV of the frozen state is known (after a
  // scan of everything, which an empty `hashed` saves). The view does not see later compactions.
  virtual void freeze(UniqueFunction<void(const plugin::Status&, Frozen)> frozen,
                      UniqueFunction<void(const Hash&)> hashed) = 0;
  // For damage that the reader of a frozen view has found; see Events::on_damage.
  virtual void report_damage(const std::string& what) = 0;

  // ---- Space.
  virtual uint64_t disk_size() const = 0;     // of the engine; refreshed now and then
  virtual uint64_t logical_size() const = 0;  // sum of the records' sizes: what the quota counts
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
