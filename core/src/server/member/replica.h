// The parts of one running member that the server's components share: the replicated state, the log, and the
// consensus machinery around them. Server owns it; Bootstrap and Server::assemble() fill it. Handlers of RPCs
// do not see it: they get a ServiceContext.
//
// [loop]
#pragma once

#include <memory>
#include <string>

#include "api/ids.h"
#include "auth/auth_store.h"
#include "auth/tokens.h"
#include "lease/lessor.h"
#include "mvcc/store.h"
#include "quorate/node.h"
#include "server/disk/data_dir.h"
#include "server/disk/stamp.h"
#include "server/member/member_env.h"
#include "server/member/member_status.h"
#include "server/member/raft_storage.h"
#include "server/member/replication.h"
#include "server/replication/cluster.h"
#include "server/replication/pipeline.h"
#include "server/replication/slow_log.h"
#include "server/replication/snapshots.h"
#include "server/state/applier.h"
#include "server/state/replicated_state.h"
#include "telemetry/node_metrics.h"
#include "v2/store.h"
#include "watch/hub.h"

namespace quorate::server {

struct Replica {
  Replica(NodeEnvironment environment, NodeOptions options) : env(environment, std::move(options)) {}
  Replica(const Replica&) = delete;
  Replica& operator=(const Replica&) = delete;

  MemberEnv env;
  MemberStatus status;

  ReplaceableState state{env.options};

  RaftStorage storage;
  Replication replication;
  Late<Snapshots> snapshots;
  Late<watch::Hub> hub;
};

}  // namespace quorate::server
