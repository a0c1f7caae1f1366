// The role of a cluster that follows another one, its source. It is replicated state, and only commands in
// the log change it. docs/formats.md has the encodings, and docs/adr/0021-standby.md the reasons.
//
//   following ─▶ fencing ─▶ primary       following, fencing ─▶ broken
//       ▲───────────┘                     following, fencing ─▶ primary (forced)
//
// [thread-safe] No I/O.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "api/errors.h"

namespace quorate::server {

inline constexpr std::string_view kStandbyRecord = "standby", kSourceBumpRecord = "standby-bump";

enum class StandbyRole : uint8_t { kNone = 0, kFollowing = 1, kFencing = 2, kPrimary = 3, kBroken = 4 };
std::string_view name_of(StandbyRole role);

struct StandbyState {
  StandbyRole role = StandbyRole::kNone;
  uint64_t source_cluster = 0;  // 0: the source has not been verified yet
  // The fence is a CORRUPT alarm on the source. Attempt n raises it for the member id fence_base + n, so
  // that a late request to lift one fence cannot lift the next.
  uint64_t fence_base = 0, attempts = 0;
  int64_t compared_revision = 0;  // at which the hashes were last equal; 0: never
  uint64_t compared_unix_s = 0;
  int64_t promoted_revision = 0;  // the last one from the source
  bool forced = false, source_fenced = false;
  std::string cause{};  // why it is broken, or why the last promotion was aborted
  // From a record of its own, which only the restore writes. See Store::hash_kv_bumped().
  int64_t source_bump = 0;

  bool is_standby() const { return follows() || role == StandbyRole::kBroken; }
  bool follows() const { return role == StandbyRole::kFollowing || role == StandbyRole::kFencing; }
  uint64_t fence() const { return fence_base + attempts; }
  bool owns_fence(uint64_t member) const { return member - fence_base - 1 < attempts; }
  bool operator==(const StandbyState&) const = default;
};

struct StandbyCommand {
  enum class Kind : uint8_t {
    kBind = 1,          // cluster; fence: the base
    kCompared = 2,      // revision, unix_s
    kBreak = 3,         // cause
    kFence = 4,         // fence: that of the next attempt
    kAbort = 5,         // fence, cause
    kPromote = 6,       // fence, revision, changes
    kForce = 7,         // bump
    kSourceFenced = 8,  // after kForce
  };
  Kind kind = Kind::kBind;
  uint64_t cluster = 0, fence = 0;
  int64_t revision = 0;
  uint64_t unix_s = 0;
  int64_t bump = 0;
  std::string cause{};
  std::string changes{};  // an encoded backup::ChangeBatch without revisions
};

std::string encode(const StandbyState& state);
std::string encode(const StandbyCommand& command);
// False: malformed.
bool decode(std::string_view bytes, StandbyState* out);
bool decode(std::string_view bytes, StandbyCommand* out);

// Applies the command to *state, whose store is at `revision`. False: it does not fit, and nothing changed.
bool advance(const StandbyCommand& command, int64_t revision, StandbyState* state);

// What clients of a broken standby get.
api::RpcError standby_is_broken(const StandbyState& state);

}  // namespace quorate::server
