// What the reads of mvcc::Store take and return: ranges of keys, cursors for large ones, and past changes.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "api/ranges.h"
#include "mvcc/types.h"
#include "quorate/base/function.h"
#include "quorate/plugin/storage.h"

namespace quorate::mvcc {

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

// A Range request after validation.
struct RangeQuery {
  api::Interval interval;
  int64_t revision = 0;  // <= 0: current
  int64_t limit = 0;     // <= 0: none
  SortOrder order = SortOrder::kNone;
  SortTarget target = SortTarget::kKey;
  bool keys_only = false;
  bool count_only = false;
  int64_t min_mod = 0, max_mod = 0, min_create = 0, max_create = 0;  // 0: off
  // If this is not zero, the read sees the state just before that change, which may lie within an entry, and
  // ignores `revision`.
  Revision before;
  // A result with more bytes than this, or with very many records, comes as a cursor. 0: off.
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
  std::string text;  // of kCorrupt and kEngine
  // The store's revision when it was asked. The response's header has it, so that a watch can begin right
  // after it.
  int64_t current_revision = 0;
  int64_t read_revision = 0;  // at which the keys are read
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

// Reads the records of a range in parts, in the order of the response. It holds only the last part in memory.
// A range that is not sorted by key also holds a stretch of its order (StoreOptions::order_bytes, or 4 bytes
// for each key of the store, or as much as was read), and large ones wait for each other. Compaction spares
// what a cursor is to read.
//
// [loop] It takes one request at a time. `done` may be called before the method returns, and is dropped with
// the store. Dropping the last reference ends the read.
class RangeCursor {
 public:
  virtual ~RangeCursor() = default;
  // This is called first, and once.
  virtual void measure(UniqueFunction<void(const RangeTotals&)> done) = 0;
  // Gives about `max_bytes` of records, but at least one; a large one comes alone. At the end it gives none.
  virtual void next(uint64_t max_bytes, UniqueFunction<void(const Fetched&)> done) = 0;
  // Lets next() and again() return a large part as Fetched::encoded: each record as this protobuf field.
  // REQUIRES: 0 < field < 16, and next() was not called yet.
  virtual void encode_as(uint32_t field) = 0;
  // Gives the result of the last next() again.
  virtual void again(UniqueFunction<void(const Fetched&)> done) = 0;
  // Returns a cursor for another range of the same response, or null if the store is gone. This cursor
  // protects it from compaction too, unless its revision is older. `measured` is the result of an earlier
  // measure() of that range, or null.
  virtual std::shared_ptr<RangeCursor> beside(const RangeQuery&, const RangeTotals* measured) = 0;
  // The client has stopped reading, or reads again. After a second, the memory of a sorted order is freed.
  // Half a minute later compaction goes on, and next() gives kCompacted if that has removed a record of the
  // range.
  virtual void rest(bool resting) = 0;
  // Nothing more will be asked; work that is under way ends soon.
  virtual void cancel() = 0;
};

struct RangeResult : RangeTotals {
  std::span<const Record> records;  // with keys_only: records without value (and, as 3.7 does, without lease)
  std::shared_ptr<RangeCursor> cursor;  // over max_bytes: reads them; measured already
};
using RangeDone = UniqueFunction<void(const RangeResult&)>;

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

}  // namespace quorate::mvcc
