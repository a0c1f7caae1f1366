// What a member is given: the host's services, its options and its directory, with what follows from those.
// Nothing here depends on the log or on other members.
//
// [loop] Server owns it, and it outlives all other parts. Bootstrap opens the directory.
#pragma once

#include <memory>

#include "base/durations.h"
#include "mvcc/store.h"
#include "quorate/node.h"
#include "server/disk/data_dir.h"
#include "server/replication/slow_log.h"
#include "telemetry/node_metrics.h"
#include "wal/wal.h"

namespace quorate::server {

struct MemberEnv {
  MemberEnv(NodeEnvironment environment, NodeOptions node_options);
  MemberEnv(const MemberEnv&) = delete;
  MemberEnv& operator=(const MemberEnv&) = delete;

  const NodeEnvironment host;
  const Runtime& runtime = host.runtime;
  const NodeOptions options;
  DataDir data_dir;
  // Shared with stores, which may outlive the node on a worker thread.
  const std::shared_ptr<telemetry::NodeMetrics> metrics = std::make_shared<telemetry::NodeMetrics>();
  SlowLog slow_log;

  uint64_t now_ns() const { return runtime.executor->clock().monotonic_ns(); }
  // A clock that also advances within one loop iteration.
  Clock* stopwatch() const;
  // After this time proposals and linearizable reads end with "request timed out".
  uint64_t request_timeout_ns() const { return 5 * kSecond + 2 * options.election_ms * kMillisecond; }
  // Whether this member was started so that it can call a standby's source.
  bool can_reach_source() const { return host.source != nullptr && !options.standby.urls.empty(); }
  bool engine_is_volatile() const { return (host.engine_capabilities & plugin::kCapVolatile) != 0; }

  wal::Options wal_options() const;
  mvcc::StoreOptions store_options() const;
};

}  // namespace quorate::server
