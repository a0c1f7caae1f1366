// How a log entry changes mvcc::Store, and the events that result from it.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "mvcc/range_types.h"
#include "mvcc/records.h"

namespace quorate::mvcc {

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
  // Calls visit for each live key in order, until it returns false, or the walk is over.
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
  // A range at this point of the entry names versions, because their records may be in the engine only.
  // Store::fetch() reads them afterwards, and they stay readable until the entry's responses have been sent.
  struct Item {
    std::string key;
    KeyVersion version;
  };
  struct Found {
    ReadError error = ReadError::kNone;
    int64_t count = 0;
    bool more = false;
    // The range exceeds max_bytes or has many keys. A cursor is to read it, with the query and position().
    bool postponed = false;
    std::vector<Item> items;
  };
  // Sorting by VALUE is left to the caller, which has the records then. `revision` of the query is honoured.
  virtual Found range(const RangeQuery&) const = 0;
  // RangeQuery::before for what this apply sees now.
  virtual Revision position() const = 0;
};

}  // namespace quorate::mvcc
