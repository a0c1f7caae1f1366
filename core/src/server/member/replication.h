// The components that carry writes and read barriers through Raft. Server builds them, each after those that
// it uses, once the member has its log and its state.
//
// The RPC layer exists before that, to refuse calls and to serve metrics during a join. So its classes keep a
// reference to the Late that they need, and use it only after Server::assemble(). The Dispatcher admits no
// call before that.
//
// [loop]
#pragma once

#include "base/late.h"
#include "server/disk/stamp.h"
#include "server/replication/cluster.h"
#include "server/replication/pipeline.h"

namespace quorate::server {

struct Replication {
  Late<Scheduler> scheduler;           // asks for the pipeline's next pass
  Late<LogTimes> times;                // remembers when entries were appended, synced and committed
  Late<ReadBarriers> reads;            // makes linearizable reads wait for the commit index
  Late<LogAppender> appender;          // writes entries and votes to the log
  Late<LeaderClient> leader_client;    // calls the leader
  Late<MemberHealth> member_health;    // decides whether this member is fit to serve and to lead
  Late<Proposals> proposals;           // queues this member's writes, and waits for their outcomes
  Late<ForwardedProposals> forwarded;  // takes other members' writes, on the leader
  Late<ApplyQueue> apply_queue;        // applies committed entries
  Late<LogRetention> retention;        // releases the log that is no longer needed
  Late<Pipeline> pipeline;             // runs Raft's output through the components above
  Late<VoteGuard> vote_guard;          // keeps a member that may have lost its log from voting
  Late<RemovalDetector> removal;       // notices that this member was removed
  Late<Cluster> cluster;               // has Raft's clock, its messages and leadership transfers
  Late<Stamp> stamp;                   // tells a copied log from the one that this member wrote
};

}  // namespace quorate::server
