// Whether the members agree about the replicated state: everything is applied from one log, so at an equal
// index everybody's state hash is equal. Where it is not, something has broken: memory, a disk, an engine, or
// apply itself.
//
// Each member compares itself with the others, once a second, at an index that it has applied. What a
// majority of the voters holds is right. Who holds something else must not serve and takes a snapshot of
// another one; where no majority agrees, nobody knows, and all who have seen the difference refuse until it
// is settled.
//
// [loop] Pure book-keeping: who asks whom is the caller's business.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "base/types.h"
#include "raft/config.h"

namespace quorate::server {

// The state hashes of the latest entries, by index.
class StateHashes {
 public:
  static constexpr size_t kKept = 1u << 13;

  void add(Index index, uint64_t hash) {
    if (ring_.empty()) ring_.resize(kKept);
    ring_[index.value % kKept] = {index, hash};
    last_ = index;
  }
  std::optional<uint64_t> at(Index index) const {
    if (ring_.empty() || ring_[index.value % kKept].index != index) return std::nullopt;
    return ring_[index.value % kKept].hash;
  }
  Index last() const { return last_; }
  // The state machine is another.
  void clear() {
    ring_.clear();
    last_ = Index();
  }

 private:
  struct Slot {
    Index index;
    uint64_t hash = 0;
  };
  std::vector<Slot> ring_;
  Index last_;
};

enum class Verdict : uint32_t {
  kAgreed,     // no difference is known
  kDiverged,   // a majority holds something else than this member
  kUnsettled,  // members differ, and no majority is known to agree
};

// Judges by the hashes that are known at one index. `self` may be no voter: it counts for nothing then.
inline Verdict judge_hashes(const raft::Config& config, MemberId self, uint64_t own,
                            const std::map<MemberId, uint64_t>& others) {
  std::map<uint64_t, size_t> votes;
  bool differs = false;
  if (config.voters.contains(self)) ++votes[own];
  for (const auto& [member, hash] : others) {
    differs |= hash != own;
    if (config.voters.contains(member)) ++votes[hash];
  }
  if (!differs) return Verdict::kAgreed;
  for (const auto& [hash, count] : votes) {
    if (count * 2 > config.voters.size()) return hash == own ? Verdict::kAgreed : Verdict::kDiverged;
  }
  return Verdict::kUnsettled;
}

}  // namespace quorate::server
