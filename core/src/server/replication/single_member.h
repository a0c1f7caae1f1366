// Predicates on a Raft configuration with one voter.
#pragma once

#include "raft/raft.h"

namespace quorate::server {

// It has no learner either, so no message is ever sent.
inline bool is_single_member(const raft::RaftCore& raft) {
  const raft::Config& config = raft.config();
  return config.voters.size() == 1 && !config.joint() && config.learners.empty();
}

// That voter is this member. Snapshots come from leaders, so it cannot get one.
inline bool is_only_voter(const raft::RaftCore& raft) {
  const raft::Config& config = raft.config();
  return config.voters.size() == 1 && !config.joint() && config.voters.contains(raft.id());
}

}  // namespace quorate::server
