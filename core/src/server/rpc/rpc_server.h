// Owns the classes that take a call from its arrival to its response, and gives each the parts of the member
// that it names. Handlers reach those classes through the ServiceContext.
//
// It is built before the member has opened its data, so that it can refuse calls and count them during a
// join. The Dispatcher admits no call until the state, Raft and replication exist.
//
// [loop] The parts of the member outlive it. Server destroys all holders of calls before this object.
#pragma once

#include "server/member/replication.h"
#include "server/rpc/service_context.h"

namespace quorate::server {

class RpcServer {
 public:
  RpcServer(MemberEnv& env, const MemberStatus& status, ReplicatedState& state, RaftStorage& storage,
            Replication& replication, Late<watch::Hub>& hub, Standby& standby, HandlerTable handlers);
  RpcServer(const RpcServer&) = delete;
  RpcServer& operator=(const RpcServer&) = delete;

  ServiceContext& context() { return context_; }
  // To be called once the IDs of the cluster and the member are known, and before a call is admitted.
  void init_header(const Membership& membership) {
    header_ = HeaderWriter(membership.cluster_id, membership.self);
  }

 private:
  // These two come first and so go last, since a call that is destroyed with a later field uses them.
  const Scope scope_;
  ServiceContext context_;
  ServiceContext::MetricsSource metrics_source_;
  HeaderWriter header_;
  CallRegistry calls_;
  CallTiming timing_;
  Limits limits_;
  StorageQuota storage_quota_;
  ClientLoad load_;
  PrefixQuotas quotas_;
  LocalReads local_reads_;
  Authorizer authorizer_;
  CallRouter router_;
  Requests requests_;
  WriteAdmission writes_;
  Admin admin_;
  Dispatcher dispatcher_;
  LockCleaner lock_cleaner_;
  StreamRecheck recheck_;
};

}  // namespace quorate::server
