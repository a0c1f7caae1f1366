// The change stream: a store's history as batches of whole, consecutive revisions, with what a watch does not
// show. It is made from etcd's public API. docs/formats.md has the encoding. Nothing here does I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "backup/buckets.h"

namespace quorate::backup {

// Of a delete, only the key is set.
struct Event {
  bool is_delete = false;
  std::string key{}, value{};
  int64_t create_revision = 0, version = 0, lease = 0;
  bool operator==(const Event&) const = default;
};

struct ChangedRevision {
  int64_t revision = 0;
  int64_t time_ns = 0;  // of receipt, since the Unix epoch
  std::vector<Event> events{};
  bool operator==(const ChangedRevision&) const = default;
};

// A point in a history, with what it takes to recognise that history again.
struct Position {
  int64_t revision = 0;
  int64_t keys = 0;
  std::optional<uint32_t> digest{};  // of that revision's events, if they were seen
  bool operator==(const Position&) const = default;
};

struct LeaseGrant {
  int64_t id = 0, ttl_seconds = 0;
  bool operator==(const LeaseGrant&) const = default;
};

struct ChangeBatch {
  std::vector<ChangedRevision> revisions{};
  Position end{};  // after those revisions
  // The fields below were polled at or before this time.
  int64_t time_ns = 0;
  int64_t compacted = 0;  // at most end.revision; 0: not known
  std::vector<LeaseGrant> granted{};
  std::vector<int64_t> ended{};
  std::optional<std::vector<int64_t>> all_leases{};  // set: every other lease has ended
  std::optional<StateRecords> auth{};                // set: all records of users, roles and their state
  bool operator==(const ChangeBatch&) const = default;
};

// [thread-safe]
std::string encode(const ChangeBatch& batch);
// [thread-safe] The bytes are untrusted. Errors: corruption, incompatible (a newer version).
plugin::Status decode(std::string_view bytes, ChangeBatch* out);

// Whether a state record belongs in ChangeBatch::auth.
bool is_auth_record(std::string_view name);

// Turns the events of a watch of all keys into whole revisions, and checks that they continue the history.
// After an error only take() and position() may be called: the revisions before it are good. [serial]
class ChangeAssembler {
 public:
  explicit ChangeAssembler(const Position& start) : position_(start) {}

  // Begins a watch, and drops a revision that the last one left incomplete. With `overlap` the watch starts
  // at position().revision, which is compared and not kept; otherwise at the next.
  void begin_watch(bool overlap);
  // Errors: corruption (a gap, or another history).
  plugin::Status add(int64_t revision, Event event, int64_t time_ns);
  // After a response that is no fragment. Errors as for add().
  plugin::Status end_response();

  // Whether the overlap is still to come.
  bool is_comparing() const { return overlap_; }
  const Position& position() const { return position_; }
  // The memory that take() would free.
  uint64_t bytes() const { return bytes_; }
  // The whole revisions since the last call. Sets `revisions` and `end`.
  ChangeBatch take();

 private:
  Position position_;
  bool overlap_ = false;
  ChangedRevision open_;
  std::vector<ChangedRevision> whole_;
  uint64_t bytes_ = 0;
};

}  // namespace quorate::backup
