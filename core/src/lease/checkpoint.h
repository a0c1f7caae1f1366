// Lease checkpoints as log entries and as state records (docs/formats.md). The rules are in
// docs/adr/0019-lease-checkpoints.md.
//
// [thread-safe, no-block]
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::lease {

using LeaseId = int64_t;

// States that a lease has at most so much time left, unless a later entry resets the checkpoint.
struct Checkpoint {
  LeaseId id = 0;
  int64_t remaining_seconds = 0;  // in an entry, 0 resets the lease's checkpoint
  // The index of the entry that gave the lease its checkpoint. In an entry: as the leader knew it; 0: none.
  uint64_t since = 0;
  friend bool operator==(const Checkpoint&, const Checkpoint&) = default;
};

inline constexpr size_t kMaxCheckpointsPerEntry = 1000;

std::string encode_checkpoints(std::span<const Checkpoint> checkpoints);
// False: malformed, or too many.
bool decode_checkpoints(std::string_view request, std::vector<Checkpoint>* out);

// The names of all state records about checkpoints begin with this.
inline constexpr std::string_view kCheckpointRecords = "lease_checkpoint/";
// Written with the cluster's first checkpoint, and never deleted.
inline constexpr std::string_view kCheckpointsUsedRecord = "lease_checkpoint/used";

std::string checkpoint_record_name(LeaseId id);
std::string encode_checkpoint_record(const Checkpoint& checkpoint);
// False: malformed. REQUIRES: `name` begins with kCheckpointRecords.
bool decode_checkpoint_record(std::string_view name, std::string_view value, Checkpoint* out);

}  // namespace quorate::lease
