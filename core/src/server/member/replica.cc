#include "server/member/replica.h"

#include <algorithm>

#include "server/disk/rollback_guard.h"

namespace quorate::server {
namespace {

// The shortest lease, as in etcd: 1.5 election timeouts, rounded up to whole seconds.
int64_t min_ttl_seconds(const NodeOptions& o) {
  const uint64_t ms = o.election_ms / o.heartbeat_ms * 3 / 2 * o.heartbeat_ms;
  return static_cast<int64_t>((ms + 999) / 1000);
}

}  // namespace

Replica::Replica(NodeEnvironment node_environment, NodeOptions node_options)
    : env(node_environment, std::move(node_options)), lessor(min_ttl_seconds(env.options)) {}

bool Replica::is_learner() const {
  const MemberInfo* self = membership.find(membership.self);
  return self != nullptr && self->is_learner;
}

bool Replica::is_only_voter() const {
  const raft::Config& config = raft->config();
  return config.voters.size() == 1 && !config.joint() && config.voters.contains(raft->id());
}

plugin::Status Replica::restore_state(const mvcc::Recovered& recovered) {
  wal->require_version(wal_version_for_state(recovered.meta));
  lessor.clear();
  alarms.clear();
  auth.clear();
  tokens.clear();
  v2.clear();
  standby = {};
  applier =
      std::make_unique<Applier>(Applier::State{*store, lessor, alarms, membership, auth, tokens, v2, standby},
                                env.options.apply_slice_keys);
  return applier->restore(recovered, env.now_ns());
}

}  // namespace quorate::server
