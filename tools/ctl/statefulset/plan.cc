#include "tools/ctl/statefulset/plan.h"

#include <algorithm>

namespace quorate::ctl::statefulset {
namespace {

// A stale DNS record can lead to a pod of an unrelated cluster.
bool is_ours(const Pods& pods, const pb::MemberListResponse& list) {
  return std::any_of(list.members().begin(), list.members().end(),
                     [&](const pb::Member& member) { return pods.ordinal_of(member).has_value(); });
}

// Only if the other pods show that they cannot form a quorum, so that a mistake cannot make two clusters.
Step step_of_survivor(const View& view) {
  if (!view.replicas) return {Step::kWait, "waiting for Kubernetes to report the number of replicas"};
  int running = 0, absent = 0;
  for (int ordinal = 0; ordinal < std::ssize(view.pods); ++ordinal) {
    if (ordinal == view.ordinal) continue;
    running += view.pods[ordinal] == PodState::kRunning ? 1 : 0;
    absent += view.pods[ordinal] == PodState::kAbsent && ordinal < *view.replicas ? 1 : 0;
  }
  const int needed = std::max(*view.replicas / 2, 1);  // beside this pod
  if (running >= needed) return {Step::kStart, "not recovering: a majority of the pods has data"};
  if (running + absent >= needed)
    return {Step::kWait, "waiting for the lost pods to start with empty volumes"};
  return {Step::kRecover, "a majority has lost its data; continuing from this pod's"};
}

// Data is used unless a quorum proves it obsolete: a cluster must be able to start when all pods were down.
Step step_with_data(const Pods& pods, const View& view) {
  if (!view.identity || !view.cluster || !is_ours(pods, *view.cluster)) return {Step::kStart};
  const uint64_t cluster_id = view.cluster->header().cluster_id();
  if (cluster_id != view.identity->cluster_id)
    return {Step::kRefuse, "this volume holds data of the cluster " + hex(view.identity->cluster_id) +
                               ", but the other pods run the cluster " + hex(cluster_id) +
                               "; this may be the only copy of its data. Save a snapshot of each cluster and "
                               "compare them, before you delete the volumes of one"};
  for (const pb::Member& member : view.cluster->members())
    if (member.id() == view.identity->member_id) return {Step::kStart};
  return {Step::kDiscardData, "the cluster has removed this member; deleting its obsolete data"};
}

// Silence proves nothing: a pod that does not respond may hold the cluster's data.
Step step_without_cluster(const Pods& pods, const View& view) {
  std::vector<std::string> running, absent;
  for (int ordinal = 0; ordinal < kMaxReplicas; ++ordinal) {
    if (ordinal == view.ordinal) continue;
    const PodState state =
        static_cast<size_t>(ordinal) < view.pods.size() ? view.pods[ordinal] : PodState::kAbsent;
    if (state == PodState::kRunning) running.push_back(pods.name(ordinal));
    if (state == PodState::kAbsent && ordinal < *view.replicas) absent.push_back(pods.name(ordinal));
  }
  if (!running.empty())
    return {Step::kWait, "waiting for a quorum to confirm the members; running: " + join(running, ", ")};
  if (!absent.empty()) return {Step::kWait, "waiting for pods that may have data: " + join(absent, ", ")};
  if (view.ordinal != 0) return {Step::kWait, "waiting for " + pods.name(0) + " to create the cluster"};
  return {Step::kFound, "no pod has data; creating the cluster"};
}

}  // namespace

std::string Pods::name(int ordinal) const { return set + "-" + std::to_string(ordinal); }

std::string Pods::host(int ordinal) const {
  std::string text = host_pattern;
  return text.replace(text.find("{n}"), 3, std::to_string(ordinal));
}

std::string Pods::url(bool tls, const std::string& host, int port) {
  const bool is_ipv6 = host.find(':') != std::string::npos;
  return (tls ? "https://" : "http://") + (is_ipv6 ? "[" + host + "]" : host) + ":" + std::to_string(port);
}

std::optional<int> Pods::ordinal_of(const pb::Member& member) const {
  for (int ordinal = 0; ordinal < kMaxReplicas; ++ordinal)
    for (const std::string& url : member.peerurls())
      if (url == peer_url(ordinal)) return ordinal;
  return std::nullopt;
}

const pb::Member* Pods::member_of(int ordinal, const pb::MemberListResponse& list) const {
  for (const pb::Member& member : list.members())
    if (ordinal_of(member) == ordinal) return &member;
  return nullptr;
}

std::string Pods::initial_cluster(const pb::MemberListResponse& list) const {
  std::vector<std::string> entries;
  for (const pb::Member& member : list.members()) {
    // A member has no name until it has started.
    const std::optional<int> ordinal = ordinal_of(member);
    const std::string prefix = (ordinal ? name(*ordinal) : hex(member.id())) + "=";
    for (const std::string& url : member.peerurls()) entries.push_back(prefix + url);
  }
  return join(entries, ",");
}

Step next_start_step(const Pods& pods, const View& view) {
  if (view.has_data && view.is_survivor && !view.cluster) return step_of_survivor(view);
  if (view.has_data) return step_with_data(pods, view);
  if (!view.replicas) return {Step::kWait, "waiting for Kubernetes to report the number of replicas"};
  if (view.ordinal >= *view.replicas) return {Step::kWait, "the StatefulSet was scaled down; not joining"};
  if (*view.replicas > kMaxReplicas)
    return {Step::kWait, "not joining: scale the StatefulSet to at most " + std::to_string(kMaxReplicas)};
  if (!view.cluster) return step_without_cluster(pods, view);
  if (!is_ours(pods, *view.cluster))
    return {Step::kWait, "the cluster that answered has no member with a peer URL like " + pods.peer_url(0)};
  if (const pb::Member* former = pods.member_of(view.ordinal, *view.cluster))
    return {Step::kRemoveMember, "this pod has no data; removing its former member", former->id()};
  return {Step::kJoin, "joining the cluster as a learner"};
}

MemberChanges member_changes(const Pods& pods, const pb::MemberListResponse& list,
                             std::optional<int> replicas) {
  MemberChanges changes;
  for (const pb::Member& member : list.members()) {
    const std::optional<int> ordinal = pods.ordinal_of(member);
    if (!ordinal) continue;
    if (is_surplus(*ordinal, replicas))
      changes.remove.push_back(member.id());
    else if (member.islearner() && !member.name().empty())
      changes.promote.push_back(member.id());
  }
  return changes;
}

bool is_surplus(int ordinal, std::optional<int> replicas) {
  return replicas && *replicas > 0 && ordinal >= *replicas;
}

}  // namespace quorate::ctl::statefulset
