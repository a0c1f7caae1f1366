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
  int64_t after_ns = 0;  // not 0: it was received late, and happened between this time and time_ns
  bool operator==(const ChangedRevision&) const = default;
};

// A point in a history.
struct Position {
  int64_t revision = 0;
  int64_t keys = 0;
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
  std::vector<Member> members{};                     // not empty: all members of the cluster
  bool operator==(const ChangeBatch&) const = default;
};

// [thread-safe]
std::string encode(const ChangeBatch& batch);
// [thread-safe] The bytes are untrusted. Errors: corruption, incompatible (a newer version).
plugin::Status decode(std::string_view bytes, ChangeBatch* out);

// Whether a state record belongs in ChangeBatch::auth.
bool is_auth_record(std::string_view name);

// Identifies a state of the users and roles, as AuthStatus does.
struct AuthVersion {
  uint64_t revision = 0;  // 0: not known
  bool enabled = false;

  static AuthVersion of(const StateRecords& records);
  // Enabling does not raise the revision.
  bool is_ahead_of(const AuthVersion& other) const {
    return revision > other.revision || (revision == other.revision && enabled != other.enabled);
  }
  bool operator==(const AuthVersion&) const = default;
};

// Turns the events of a watch of all keys into whole revisions, and checks that they continue the history.
// After an error only take() and position() may be called: the revisions before it are good. [serial]
class ChangeAssembler {
 public:
  static constexpr size_t kDigestBytes = 4, kMaxDigests = 256;

  // `digests`: what digests() returned at that position, or nothing.
  explicit ChangeAssembler(const Position& start, std::string digests = {})
      : position_(start), digests_(std::move(digests)) {}

  // Where a watch should start so that the last revisions can be compared. Those up to `compacted` cannot.
  int64_t watch_start(int64_t compacted) const;
  // Begins a watch there, and drops a revision that the last one left incomplete. The revisions up to
  // position() are compared and not kept.
  void begin_watch(int64_t start);
  // Errors: corruption (a gap, or another history).
  plugin::Status add(int64_t revision, Event event, int64_t time_ns);
  // After a response that is no fragment. Errors as for add().
  plugin::Status end_response();

  // Whether the overlap is still to come.
  bool is_comparing() const { return next_ <= position_.revision; }
  // Of the last revisions up to position(), oldest first. They identify this history.
  const std::string& digests() const { return digests_; }
  const Position& position() const { return position_; }
  // The memory that take() would free.
  uint64_t bytes() const { return bytes_; }
  // The whole revisions since the last call. Sets `revisions` and `end`.
  ChangeBatch take();

 private:
  Position position_;
  std::string digests_;
  int64_t next_ = position_.revision + 1;  // that the watch must send
  ChangedRevision open_;
  std::vector<ChangedRevision> whole_;
  uint64_t bytes_ = 0;
};

}  // namespace quorate::backup
