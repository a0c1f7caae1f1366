// Tracks the members that disagree with this one about the membership: one of the two keeps calling, and the
// other refuses it as removed. After a real removal the caller exits, so only a lasting refusal counts.
//
// [loop]
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "peer/hello.h"

namespace quorate::peer {

class MembershipConflicts {
 public:
  // `boot` identifies the refused process. A removed member that is restarted, and exits each time, is no
  // conflict.
  void on_refusal(MemberId other, uint64_t boot, uint64_t now_ns) {
    std::erase_if(refusals_, [&](const auto& entry) {
      return entry.second.has_ended(now_ns) || (entry.first == other && entry.second.boot != boot);
    });
    refusals_.try_emplace(other, Refusals{boot, now_ns, now_ns}).first->second.last_ns = now_ns;
  }

  std::vector<MemberId> lasting(uint64_t election_timeout_ns, uint64_t now_ns) const {
    // A removed member ignores refusals until it has given up its leader.
    const uint64_t min_ns = 3 * election_timeout_ns + 2'000'000'000;
    std::vector<MemberId> members;
    for (const auto& [member, refusals] : refusals_) {
      if (!refusals.has_ended(now_ns) && refusals.last_ns - refusals.first_ns >= min_ns)
        members.push_back(member);
    }
    return members;
  }

 private:
  struct Refusals {
    uint64_t boot, first_ns, last_ns;
    // A refused link dials again about once a second.
    bool has_ended(uint64_t now_ns) const { return now_ns - last_ns > 10'000'000'000; }
  };
  std::map<MemberId, Refusals> refusals_;
};

}  // namespace quorate::peer
