// Serves what other members ask of this one beyond Raft's own messages: requests that only the leader can
// serve, proxied client calls, state comparisons and snapshot chunks.
//
// [loop]
#pragma once

#include "server/leases/lease_keeper.h"
#include "server/member/raft_storage.h"
#include "server/member/replication.h"
#include "server/repair.h"
#include "server/rpc/proxied_response.h"
#include "server/rpc/service_context.h"

namespace quorate::server {

class PeerService {
 public:
  PeerService(const MemberEnv& env, const ReplicatedState& state, RaftStorage& storage,
              Replication& replication, ServiceContext& context, StateRepair& repair,
              const std::unique_ptr<LeaseKeeper>& leases)
      : env_(env),
        state_(state),
        storage_(storage),
        replication_(replication),
        context_(context),
        repair_(repair),
        leases_(leases) {}

  // The hooks for the Cluster, except on_fatal and is_busy, which concern the whole node.
  Cluster::Hooks cluster_hooks();
  void serve_as_leader(const AskCall& call, Cluster::Answered done);
  void store_note(const std::string& note);
  ProxiedResponses& responses() { return responses_; }

 private:
  LeaderAnswer log_end() const;
  void confirm_log_end(Cluster::Answered done);
  void extend_log(Index index);

  const MemberEnv& env_;
  const ReplicatedState& state_;
  RaftStorage& storage_;
  Replication& replication_;
  ServiceContext& context_;
  StateRepair& repair_;
  const std::unique_ptr<LeaseKeeper>& leases_;
  ProxiedResponses responses_{context_};
};

}  // namespace quorate::server
