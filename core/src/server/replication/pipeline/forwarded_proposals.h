// Appends to a leader's log the writes that other members forward, each at most once. The sender learns the
// outcome from its own log.
//
// [loop] Borrows its parts.
#pragma once

#include <functional>
#include <vector>

#include "server/replication/pipeline/proposals.h"
#include "server/replication/receipts.h"

namespace quorate::server {

class ForwardedProposals {
 public:
  struct Parts {
    Scheduler& scheduler;
    raft::RaftCore& raft;
    const Proposals& own;  // what refuses the leader's own writes refuses these too
    std::function<MaybeError(const EntryView&)> authorize;
  };
  explicit ForwardedProposals(Parts parts) : parts_(std::move(parts)) {}

  // `message` is an encoded ProposeCall, and may be malformed. An entry whose caller is denied is replaced by
  // its refusal, so every change of users and roles in the log should be applied first.
  LeaderAnswer accept(MemberId from, const plugin::Buffer& message);

 private:
  LeaderAnswer append(MemberId from, std::vector<plugin::Buffer> entries);

  const Parts parts_;
  Receipts seen_;
  Term seen_term_;
};

}  // namespace quorate::server
