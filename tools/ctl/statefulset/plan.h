// The decisions of the pod agent (agent.cc), without I/O. docs/adr/0020-pods-manage-their-membership.md gives
// the reasons. All functions are [thread-safe].
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tools/ctl/printer.h"

namespace quorate::ctl::statefulset {

inline constexpr int kMaxReplicas = 9;

// The names and URLs of a StatefulSet's pods, by ordinal.
struct Pods {
  std::string set;           // pod N is named SET-N
  std::string host_pattern;  // "{n}" stands for the ordinal
  bool tls = false;          // on the client and peer ports
  int client_port = 0, peer_port = 0, health_port = 0;

  std::string name(int ordinal) const;
  std::string client_url(int ordinal) const { return url(tls, host(ordinal), client_port); }
  std::string peer_url(int ordinal) const { return url(tls, host(ordinal), peer_port); }
  std::string health_url(int ordinal) const { return url(false, host(ordinal), health_port); }
  std::string host(int ordinal) const;
  static std::string url(bool tls, const std::string& host, int port);

  // Nothing for a member that is no pod of this StatefulSet.
  std::optional<int> ordinal_of(const pb::Member& member) const;
  // Points into `list`. Null if the pod is no member.
  const pb::Member* member_of(int ordinal, const pb::MemberListResponse& list) const;
  // The value of --initial-cluster with which a pod joins the members of `list`.
  std::string initial_cluster(const pb::MemberListResponse& list) const;
};

// Whose data a volume holds.
struct Identity {
  uint64_t cluster_id = 0, member_id = 0;
  bool operator==(const Identity&) const = default;
};

// What a pod's health port reports.
enum class PodState {
  kAbsent,   // nothing
  kEmpty,    // the pod has no data and waits
  kRunning,  // anything else
};

// What a starting pod has found out.
struct View {
  int ordinal = 0;
  bool has_data = false;
  std::optional<Identity> identity{};  // of that data, if it was recorded
  std::optional<int> replicas{};       // unset: Kubernetes did not respond
  std::vector<PodState> pods{};        // by ordinal; the pod's own entry is ignored
  // From a linearizable request to the other pods. Unset: no quorum has responded.
  std::optional<pb::MemberListResponse> cluster{};
  bool is_survivor = false;  // the operator has asked to go on from this pod, and that has not happened yet
};

struct Step {
  enum Kind {
    kWait,          // and look again
    kFound,         // create the cluster
    kStart,         // run the server on the existing data
    kRecover,       // make the existing data a cluster of its own
    kDiscardData,   // the cluster has removed this data's member
    kRemoveMember,  // `member` has lost its data
    kJoin,          // as a new learner
    kRefuse,        // only an operator can decide
  } kind;
  std::string reason{};  // for the log
  uint64_t member = 0;
};

Step next_start_step(const Pods& pods, const View& view);

// What the leader's agent does about the members, in this order.
struct MemberChanges {
  std::vector<uint64_t> promote, remove;
};

// `replicas` must have been read after `list`, so that a pod that has just joined is not taken for a
// leftover.
MemberChanges member_changes(const Pods& pods, const pb::MemberListResponse& list,
                             std::optional<int> replicas);

// Whether a pod has to leave the cluster. Scaling to zero only pauses the cluster.
bool is_surplus(int ordinal, std::optional<int> replicas);

}  // namespace quorate::ctl::statefulset
