// The pod agent's HTTP requests: to the Kubernetes API server and to the other pods' health ports.
// All functions are [thread-safe], and block for about `timeout` at most.
#pragma once

#include <chrono>
#include <string>

#include "quorate/client/status.h"
#include "tools/ctl/statefulset/plan.h"

namespace quorate::ctl::statefulset {

// The route at which a pod reports that it has no data. The server does not have it.
inline constexpr std::string_view kStatePath = "/pod-state";
// What that route returns. It has the host name, because a stale DNS record can lead to another pod.
std::string empty_state(const Pods& pods, int ordinal);

PodState probe(const Pods& pods, int ordinal, std::chrono::seconds timeout);

// The StatefulSet's spec.replicas. `service_account` is the directory with ca.crt, namespace and token.
client::Result<int> read_replicas(const std::string& api_server, const std::string& service_account,
                                  const std::string& set, std::chrono::seconds timeout);

}  // namespace quorate::ctl::statefulset
