// The components that carry writes and read barriers through Raft. "Replication" in docs/architecture.md says
// what each does. Server builds them, each after those that it uses, once the member has its log and its
// state.
//
// The RPC layer exists before that, to refuse calls and to serve metrics during a join. So its classes keep a
// reference to the Late that they need, and use it only for calls that the Dispatcher has admitted.
//
// [loop]
#pragma once

#include "base/late.h"
#include "server/disk/stamp.h"
#include "server/replication/cluster.h"
#include "server/replication/pipeline.h"

namespace quorate::server {

struct Replication {
  Late<Scheduler> scheduler;
  Late<ReadBarriers> reads;
  Late<LogAppender> appender;
  Late<LeaderClient> leader_client;
  Late<MemberHealth> member_health;
  Late<Proposals> proposals;
  Late<ForwardedProposals> forwarded;
  Late<ApplyQueue> apply_queue;
  Late<LogRetention> retention;
  Late<Pipeline> pipeline;
  Late<VoteGuard> vote_guard;
  Late<RemovalDetector> removal;
  Late<Cluster> cluster;
  Late<Stamp> stamp;
};

}  // namespace quorate::server
