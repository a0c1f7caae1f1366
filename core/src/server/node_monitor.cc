#include "server/node_monitor.h"

#include <utility>

#include "server/root_setup.h"
#include "server/rpc/service_context.h"
#include "server/standby/standby.h"

namespace quorate::server {

using telemetry::Probe;

telemetry::NodeStatus NodeMonitor::status() const {
  telemetry::NodeStatus status;
  status.cluster_id = parts_.state.membership.cluster_id;
  status.cluster_version = parts_.state.membership.cluster_version;
  for (const auto& [id, member] : parts_.state.membership.members())
    status.members.push_back({id, member.name, member.peer_urls, member.client_urls, member.is_learner});
  for (const auto& alarms :
       {parts_.state.alarms.get(api::AlarmType::kNone), context_.standby().source_alarms()})
    for (const Alarms::Alarm& alarm : alarms)
      status.alarms.emplace_back(alarm.type == api::AlarmType::kCorrupt ? "CORRUPT" : "NOSPACE");
  for (const auto& [id, log] : parts_.state.membership.removed()) status.removed.push_back(id);
  status.leader = parts_.status.is_joining() ? 0 : parts_.raft->leader().value;
  status.has_leader = status.leader != 0;
  status.auth_enabled = parts_.state.auth.enabled();
  status.has_late_root_password = is_root_password_late(parts_.env, parts_.status, parts_.state);
  status.is_learner = parts_.state.is_learner();
  status.state_is_good = parts_.status.is_state_good();
  return status;
}

void NodeMonitor::probe(Probe probe, ProbeDone done) {
  if (parts_.status.is_halted()) return done(api::rpc_error(api::Error::kStopped).text);
  if (probe == Probe::kAlive) return done({});
  if (parts_.status.is_joining()) return done("etcdserver: this member is joining its cluster");
  if (parts_.status.is_root_setup_pending()) return done(member_awaits_root().text);
  if (!parts_.status.is_state_good()) return done(member_is_repairing().text);
  if (const auto error = context_.admin().standby_error()) return done(error->text);
  // A member that fetches its first snapshot is alive: a restart would only begin the transfer again.
  if (probe == Probe::kSerializableRead)
    return done(context_.local_reads().are_allowed() ? std::string() : member_is_behind().text);
  if (parts_.member_health->facts().directory_is_lost) return done(directory_is_gone().text);
  if (parts_.member_health->is_leaderless()) return done(api::rpc_error(api::Error::kNoLeader).text);
  if (parts_.member_health->is_unready()) return done(member_is_behind().text);
  if (const std::string outage = context_.standby().outage(); !outage.empty()) return done(outage);
  await_read_index(std::move(done));
}

void NodeMonitor::await_read_index(ProbeDone done) {
  waiting_.push_back(std::move(done));
  if (timer_ == 0) {
    timer_ = parts_.env.runtime.executor->at(parts_.env.now_ns() + parts_.env.request_timeout_ns(), [this] {
      finish_probes(api::rpc_error(api::Error::kTimeout).text);
    });
  }
  if (std::exchange(reading_, true)) return;
  context_.router().wait_for_probe([this](const std::optional<api::RpcError>& error) {
    reading_ = false;
    finish_probes(error ? error->text : std::string());
  });
}

void NodeMonitor::finish_probes(const std::string& error) {
  parts_.env.runtime.executor->cancel(std::exchange(timer_, 0));
  for (ProbeDone& done : std::exchange(waiting_, {})) done(error);
}

void NodeMonitor::close() {
  parts_.env.runtime.executor->cancel(std::exchange(timer_, 0));
  waiting_.clear();
}

}  // namespace quorate::server
