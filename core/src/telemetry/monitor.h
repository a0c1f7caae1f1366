// What a node shows to health checks and to Prometheus. Nothing here needs credentials or reads a key.
//
// [loop] Owned by the node. Every method works in every phase, also while the member joins or stops.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/base/function.h"

namespace quorate::telemetry {

class MetricsWriter;

struct NodeStatus {
  struct Member {
    uint64_t id = 0;
    std::string name;
    std::vector<std::string> peer_urls;
    std::vector<std::string> client_urls;
    bool is_learner = false;
  };
  uint64_t cluster_id = 0;
  std::string cluster_version;           // empty: not decided yet
  std::vector<Member> members;           // ascending by id
  std::vector<std::string_view> alarms;  // "NOSPACE" or "CORRUPT", of any member
  std::vector<uint64_t> removed;         // former members
  uint64_t leader = 0;                   // 0: none is known
  bool has_leader = false;
  bool auth_enabled = false;
  bool has_late_root_password = false;  // see server::is_root_password_late()
  bool is_learner = false;
  bool state_is_good = true;  // false: clients are refused until the state is repaired
};

enum class Probe : uint32_t {
  kAlive,             // passes while the member joins, catches up or repairs itself: a restart would not help
  kSerializableRead,  // the member would serve one now
  kLinearizableRead,  // a quorum confirms the leader, and the member has applied what is committed
};

class Monitor {
 public:
  // `error` is empty if the probe has passed.
  using ProbeDone = UniqueFunction<void(const std::string& error)>;

  virtual NodeStatus status() const = 0;
  // Calls `done` once, perhaps before it returns, and within the request timeout; not after Node::close().
  virtual void probe(Probe probe, ProbeDone done) = 0;
  virtual void write_metrics(MetricsWriter* out) = 0;
  // Makes those metrics, followed by the host's, available to the RPC Inspect.Member.
  virtual void share_metrics(std::function<void(MetricsWriter*)> host_metrics) = 0;
  // Also times every call for grpc_server_handling_seconds. Call it before the first one.
  virtual void enable_extensive_metrics() = 0;

 protected:
  ~Monitor() = default;
};

}  // namespace quorate::telemetry
