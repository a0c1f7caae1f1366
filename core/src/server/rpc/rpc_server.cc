#include "server/rpc/rpc_server.h"

namespace quorate::server {

RpcServer::RpcServer(MemberEnv& env, const MemberStatus& status, ReplicatedState& state, RaftStorage& storage,
                     Replication& replication, Late<watch::Hub>& hub, Standby& standby, HandlerTable handlers)
    : scope_(env.runtime.executor),
      context_({scope_, metrics_source_, header_, calls_, timing_, limits_, storage_quota_, load_, quotas_,
                local_reads_, authorizer_, router_, requests_, writes_, admin_, dispatcher_, lock_cleaner_,
                recheck_},
               {env, state, storage.raft, storage.ids, hub, standby}),
      calls_(*env.runtime.executor),
      timing_(env),
      limits_(env),
      storage_quota_({env, state, storage.wal, replication.proposals}),
      load_(env, state, hub),
      quotas_(env, state, replication.member_health),
      local_reads_({state, replication.reads}),
      authorizer_({env, status, state, state.tokens, storage.raft, replication.member_health,
                   replication.cluster, replication.reads}),
      router_({replication.member_health, replication.reads, storage.raft, state.membership, state.standby,
               state.alarms, local_reads_, authorizer_,
               [this](UnaryCall& call) { requests_.admit_next_call(call); }}),
      requests_(env, state.membership, replication, router_),
      writes_(context_),
      admin_({env, status, state, storage.raft, replication.appender, replication.member_health,
              replication.apply_queue, replication.proposals, replication.cluster}),
      dispatcher_({env, status, state, storage.raft, replication.member_health, replication.cluster},
                  context_, handlers),
      lock_cleaner_(context_),
      recheck_(env, state, replication.member_health, calls_) {}

}  // namespace quorate::server
