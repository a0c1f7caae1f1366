// Makes a snapshot file of an earlier moment from a continuous backup. Errors are thrown as Failure.
#pragma once

#include <limits>

#include "tools/ctl/archive/archive.h"

namespace quorate::ctl::archive {

// Without a revision and a time: the last moment that is stored.
struct Target {
  static constexpr int64_t kLatest = std::numeric_limits<int64_t>::max();
  int64_t revision = kLatest, time_ns = kLatest;
  uint64_t timeline = 0;  // 0: whichever has the moment
  // Without these, a restore that lacks a lease's TTL or a change of users is refused.
  int64_t unknown_ttl_seconds = 0;
  bool accepts_old_users = false;
};

struct Restored {
  uint64_t timeline = 0;
  int64_t revision = 0;
  int64_t time_ns = 0;  // when the revision was received, or the snapshot taken if that is later
  uint64_t keys = 0, changes = 0;
  int64_t next_time_ns = 0;  // when the next revision was received; 0: not known
  int64_t end_time_ns = 0;   // of the last object that was read
  bool is_at_end = false;    // the timeline has nothing later
  std::vector<std::string> warnings{};
};

// Writes nothing to `output` before all input has been checked.
Restored restore(const Archive& archive, const Target& target, File& output);

// Restores from one snapshot up to the next, or to the timeline's end, and checks the result as a server
// would.
Restored verify(const Archive& archive, const Timeline& timeline, uint64_t snapshot);

// Throws BadObject if the timeline had a snapshot and has none now.
void require_no_lost_snapshot(const Archive& archive, const Timeline& timeline);

}  // namespace quorate::ctl::archive
