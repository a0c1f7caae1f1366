// The write-ahead log: what a member has promised to remember. Raft's entries, its term and vote, the
// membership, and which storage directory the log continues (Base). Nothing is acknowledged to a client or a
// peer before the record that says it is synced here.
//
// On disk (docs/formats.md has every byte): a directory of segments `<sequence, 16 hex digits>.wal`, each
// claimed whole when it is made, and spare files `spare-<n>` that wait to become segments. A segment begins
// with its header, stored twice: a fresh random salt, the number of its first batch, and all state in force
// there, so that older segments may go. Then batches, each on a 512-byte boundary, each written by one write
// and one sync; the next one is written only when that has returned. A valid header of a later batch
// therefore proves that everything before it was durable once, and recovery can tell a torn tail (never
// acknowledged: dropped whole) from corruption (never guessed at: named).
//
// A released segment that retain() asks for is renamed to `retained-<sequence>`. It is no part of the log any
// more: only read() looks at it, and the next start deletes it unread.
//
// Threads. recover() and create() block: they run before the loop does. Everything else is [loop] and
// [no-block], except that append() may sync inline when it was allowed to. Disk work runs on Lane::kWal
// (writes) and Lane::kBulk (zero-filling, recycling, spare segments). Callbacks come on the loop, never
// inside the call they belong to, in the order of the appends. Destroying the Wal drops callbacks that have
// not run; work that a helper thread already has goes on by itself, and nothing it finishes has been
// acknowledged.
//
// Errors.
//   no_space   the append does not count, and may be made again: nothing of it, or a part that the same
//   append writes
//              once more. Appends made before this answer came are refused with it, so that an append that
//              succeeds always vouches for every one before it. Raft's own records (no entries, or one no-op)
//              have the reserved spare segment and go on; they are refused only behind one that was refused,
//              or where a copy-on-write file system has no space for a write into the segment.
//   invalid    the batch contradicts the log or exceeds a limit; nothing was written.
//   io         a write or sync failed: fail-stop. failed() is true, every waiting and later append answers
//   io, the file
//              is never written, synced or acknowledged from again. Only a restart (recover) gets out of it.
// A lack of file descriptors is no error: appends wait, and the open is retried.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <atomic>
#include "quorate/runtime.h"
#include "raft/types.h"

namespace quorate::telemetry {
struct WalMetrics;
}

namespace quorate::wal {

using plugin::Status;

struct Position {
  Index index;
  Term term;
  friend bool operator==(const Position&, const Position&) = default;
};

// Who this member is; written when the log is created, and whenever it changes. `config` is the caller's,
// versioned by it.
struct Metadata {
  ClusterId cluster;
  MemberId member;
  std::string node_id;  // distinguishes this log from every other, also from a copy
  std::string config;
  friend bool operator==(const Metadata&, const Metadata&) = default;
};

// What the log continues: the state machine at (index, term), its membership, and the directory that holds
// it. Appending one is the switch to that directory. The log restarts behind it unless the entry at `index`
// has `term`.
struct Base {
  Index index;
  Term term;
  std::string members;    // the caller's encoding
  std::string directory;  // a name, not a path
  Position position() const { return {index, term}; }
  friend bool operator==(const Base&, const Base&) = default;
};

struct Options {
  std::string directory;                           // of the segments; its parent exists
  uint64_t segment_bytes = 64 << 20;               // of new segments: [64 KiB, 1 GiB], a multiple of 4 KiB
  uint64_t zero_ahead_bytes = 4 << 20;             // zero-filled in front of the writer; 0: not at all
  uint64_t batch_bytes = 2 << 20;                  // appends that wait are written together up to this
  uint64_t inline_sync_limit_ns = 1'000'000;       // no inline sync while many of the latest took longer
  bool sync = true;                                // false: --unsafe-no-fsync, a power cut may lose anything
  Clock* clock = nullptr;                          // times syncs, uncached; null: the executor's
  telemetry::WalMetrics* metrics = nullptr;        // may be null; outlives the Wal
  std::atomic<uint64_t>* waiting_since = nullptr;  // a copy of Stats::waiting_since_ns for other threads
  const std::atomic<uint64_t>* running_ns = nullptr;  // NodeEnvironment::running_ns
  // inspect(): read what stands before a damaged header or a cut, too. The log cannot be opened then.
  bool reads_up_to_damage = false;
};

// The largest things a log takes. An entry that does not fit into half a segment gets a larger segment.
constexpr uint64_t kMaxEntryBytes = 255 << 20;
constexpr uint64_t kMaxBlobBytes = 256 << 10;  // each of members, metadata config

// One append, made durable in this order: metadata, base, hard state, members, entries. Entries are
// contiguous; the first one's index says where the log is overwritten: at most last + 1, above start.
struct Batch {
  std::optional<Metadata> metadata;
  std::optional<Base> base;
  std::optional<raft::HardState> hard_state;
  std::optional<std::string> members;  // in force now, for the segment headers; the caller's encoding
  std::vector<raft::Entry> entries;

  bool is_raft_own() const {
    return entries.empty() ||
           (entries.size() == 1 && entries[0].type == raft::EntryType::kNoOp && entries[0].data.empty());
  }
};

// Where the log stood once the append was durable (ok), or stands without it.
struct Appended {
  Position last;
};
using AppendDone = UniqueFunction<void(const Status&, const Appended&)>;

// Entries [first, last], which all have `term`.
struct EntryRange {
  Index first;
  Index last;
  Term term;
};

// Where a read stopped. It saves the read that begins at `next` a search; any other read ignores it.
struct ReadCursor {
  Index next;
  uint64_t sequence = 0;
  uint64_t offset = 0;
  uint64_t batch = 0;
};

struct ReadResult {
  std::vector<raft::Entry> entries;  // from the range's first on; empty after an error
  ReadCursor cursor;
};
using ReadDone = UniqueFunction<void(const Status&, ReadResult)>;

struct Corruption {
  std::string file;     // path
  uint64_t offset = 0;  // bytes, of the batch or header that is wrong
  std::string what;
};

struct Place {
  std::string file;
  uint64_t offset = 0;
};

struct Recovered {
  Metadata metadata;
  raft::HardState hard_state;
  std::string members;
  Base base;
  Position start;  // the log begins behind it; at or above base.position() unless that is older
  Position last;   // == start when there are no entries
  std::vector<raft::Entry>
      entries;  // start.index + 1 .. last.index; buffers share what was read, batch by batch
  uint64_t next_batch = 1;
  std::optional<Place> torn_tail;     // a batch that was being written when the power failed was dropped
  std::vector<Place> damaged_copies;  // of segment headers; the other copy has served
  // Set exactly when recover() answers corruption or a read fails: everything above is then what stands
  // before it, good for reports and for repair from peers, not for voting. Where nothing does, metadata, hard
  // state and members are those of the newest header that is whole.
  std::optional<Corruption> corruption;
};

struct Stats {
  uint64_t batches = 0;
  uint64_t bytes_written = 0;  // batches and headers, with padding; zero-filling is not counted
  uint64_t syncs = 0;
  uint64_t last_sync_ns = 0;
  uint64_t slow_syncs = 0, last_slow_sync_ns = 0;  // those that took over 100 ms, with their writes
  uint64_t recent_max_sync_ns = 0;                 // within the last RecentMax::kSeconds
  uint64_t waiting_since_ns =
      0;  // monotonic; the write in flight began then; 0: none is. For stall detection
  uint64_t segments = 0;
  uint64_t spares = 0;
  uint64_t bytes_on_disk = 0;       // claimed by segments, spares and retained segments
  uint64_t retained_bytes = 0;      // claimed by retained segments
  uint64_t full_segment_bytes = 0;  // claimed by all segments but the last
  uint64_t rotations = 0;
  uint64_t inline_syncs = 0;
};

class Writer;

class Wal {
 public:
  // Makes the directory and the log's first segment, durably, with a spare. invalid: there is a log already;
  // busy: someone has it open; no_space. A crash inside leaves either no log (recover() answers not_found;
  // create() again) or a whole one.
  static Status create(const Runtime& runtime, const Options& options, const Metadata& metadata,
                       const Base& base, const raft::HardState& hard_state, std::unique_ptr<Wal>* out);
  // Reads the log, makes durable what it read, erases a torn tail, and opens it for appending. not_found:
  // there is none; corruption, io: see Recovered::corruption; incompatible: a later version wrote it; busy.
  // May be interrupted at any point and run again.
  static Status recover(const Runtime& runtime, const Options& options, Recovered* recovered,
                        std::unique_ptr<Wal>* out);
  // recover() in two steps. The first changes no segment, and its result holds the log's lock.
  using Opener = UniqueFunction<Status(std::unique_ptr<Wal>* out)>;
  static Status inspect(const Runtime& runtime, const Options& options, Recovered* recovered, Opener* out);

  ~Wal();
  Wal(const Wal&) = delete;
  Wal& operator=(const Wal&) = delete;

  // Queues; what waits while a write is in flight becomes one batch.
  void append(Batch batch, AppendDone done);
  // Entries up to `index` are not needed any more: the storage engine has synced them. Segments wholly below
  // are recycled once a record that says so is durable. REQUIRES: index is durable here, and
  // committed: it is not overwritten any more. Lower than before: ignored.
  void release(Index index);
  // Keeps released segments with entries behind `after` for read(); no value: none. The oldest ones go when
  // they exceed `max_bytes`. All go when another would leave less free space than they take plus eight
  // segments, or when less than eight are free. Call it often: it checks the latter, at most once a second.
  void retain(std::optional<Index> after, uint64_t max_bytes);
  // Segments with entries up to here have been deleted or recycled since the log was opened.
  Index discarded() const;
  // Reads a prefix of the range on Lane::kRead: whole batches, until there are `bytes`. The range must be
  // durable. An error (not_found, corruption, io) has no effect on the log.
  void read(const EntryRange& range, const ReadCursor& cursor, uint64_t bytes, ReadDone done);
  // To be called when a second has passed without an append: seals the last batch with an empty one behind
  // it, so that damage to it can no longer look like a torn tail. Does nothing when that has happened, or
  // anything is in flight.
  void idle_mark();
  // Who does not lead others gains by syncing on the loop; see Options::inline_sync_limit_ns.
  void allow_inline(bool allow);

  bool idle() const;         // nothing queued or in flight
  bool failed() const;       // see io above
  Position last() const;     // of everything accepted, durable or not
  Position durable() const;  // the last entry that is durable
  Position start() const;
  Index released() const;
  Stats stats() const;

 private:
  explicit Wal(std::shared_ptr<Writer> writer);
  std::shared_ptr<Writer> writer_;
};

}  // namespace quorate::wal
