// Whether Raft's configuration has one voter and no learner, so that no message is ever sent.
#pragma once

#include "raft/raft.h"

namespace quorate::server {

inline bool is_single_member(const raft::RaftCore& raft) {
  const raft::Config& config = raft.config();
  return config.voters.size() == 1 && !config.joint() && config.learners.empty();
}

}  // namespace quorate::server
