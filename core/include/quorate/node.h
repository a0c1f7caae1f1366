// A member: Raft, write-ahead log, multi-version store, watches, leases, and the services that clients call.
//
// A node lives on one loop (Executor) and is a CallHandler: the host's listeners hand it calls. It opens no
// socket.
//   start() [blocking, before the loop runs]  → begin() [loop] → ready → … → drain() [loop] → close()
//   [blocking]
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include <atomic>
#include "quorate/base/function.h"
#include "quorate/caller_limits.h"
#include "quorate/dialer.h"
#include "quorate/options.h"
#include "quorate/plugin/storage.h"
#include "quorate/plugin/transport.h"
#include "quorate/runtime.h"
#include "quorate/sha256.h"

namespace quorate {

class AuthBackend;
namespace telemetry {
class Monitor;
}

struct NodeEnvironment {
  Runtime runtime;
  plugin::Engine* engine = nullptr;  // outlives the node
  uint64_t engine_capabilities = 0;  // from its descriptor
  // Times what happens within a turn of the loop (syncs, applies), where the executor's clock may stand
  // still. Null: the executor's. Outlives the node.
  Clock* stopwatch = nullptr;
  // How the other members are reached. Null: a cluster of one only. Outlives the node.
  Dialer* dialer = nullptr;
  // How the source of a standby is reached. May be null. Outlives the node.
  SourceDialer* source = nullptr;
  // How the collector of NodeOptions::tracing is reached. Its sessions speak gRPC. Null: no traces are
  // exported. Outlives the node.
  Dialer* collector = nullptr;
  // How long the loop has slept since it began; only read on the loop. May be null. Outlives the node.
  const uint64_t* loop_idle_ns = nullptr;
  // Password hashing and the auth plugins (quorate/auth.h). Null: no user can have a password. Outlives the
  // node.
  AuthBackend* auth = nullptr;
  NewSha256 new_sha256 = nullptr;  // null: Maintenance.Snapshot is not served
  // For a watchdog thread: when the write of the log that is in flight began, or 0. May be null. Outlives the
  // node.
  std::atomic<uint64_t>* log_write_began = nullptr;
  // For watchdog threads: until that monotonic time, to exit would help this member's clients. The node
  // extends it while it is alone, or the other members can serve. May be null. Outlives the node.
  std::atomic<uint64_t>* may_exit_until_ns = nullptr;
  // From a watchdog thread: for how long some read of the engine has made no progress, also one that no
  // client waits for. May be null. Outlives the node.
  const std::atomic<uint64_t>* stuck_read_ns = nullptr;
  // From a watchdog thread: for how long the process has run, without its pauses, in steps of at most 100 ms.
  // May be null. Outlives the node.
  const std::atomic<uint64_t>* running_ns = nullptr;
};

// [loop]
struct NodeEvents {
  // Clients may come: calls would not wait for this member to catch up. Once.
  UniqueFunction<void()> on_serving;
  UniqueFunction<void()> on_ready;  // the first linearizable read of this boot was applied
  UniqueFunction<void(const std::string& why)> on_fatal;  // the node must not go on; the host logs and stops
  // This member was removed from its cluster, for good: the host says so, drains and exits with 0.
  UniqueFunction<void()> on_removed;
};

class Node : public plugin::CallHandler {
 public:
  // Opens or bootstraps the data directory. Errors are for the operator: they name the file and say what to
  // do.
  static plugin::Status start(NodeEnvironment, NodeOptions, NodeEvents, std::unique_ptr<Node>* out);
  virtual ~Node() = default;

  virtual void begin() = 0;
  // Hands leadership over, refuses new calls with "server stopped", ends streams, then calls `done` once
  // nothing is in flight.
  virtual void drain(Task done) = 0;
  // After the loop has ended, its helper threads have finished what they were given, and all sessions are
  // gone.
  virtual plugin::Status close() = 0;

  virtual uint64_t member_id() const = 0;
  virtual uint64_t cluster_id() const = 0;
  // Health and metrics (telemetry/monitor.h). Lives as long as the node.
  virtual telemetry::Monitor& monitor() = 0;
  // Replaces the limits on this member's clients. A node starts with none.
  virtual void set_limits(CallerLimits limits) = 0;
};

}  // namespace quorate
