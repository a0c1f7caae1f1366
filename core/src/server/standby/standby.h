// The part of a member that makes its cluster a standby of another one (docs/operate/standby.md). It starts
// and stops the Forwarder and the Leader as the replicated role changes. In a cluster that never was a
// standby it holds neither, and costs one comparison for each entry.
//
// [loop] Owned by the Server.
#pragma once

#include <memory>

#include "api/messages_standby.h"
#include "server/member/member_env.h"
#include "server/member/replication.h"
#include "server/rpc/service_context.h"
#include "server/state/replicated_state.h"
#include "watch/hub.h"

namespace quorate::server {

class Standby {
 public:
  struct Parts {
    const MemberEnv& env;
    ReplicatedState& state;
    Late<ReadBarriers>& reads;
    Late<Proposals>& proposals;
    const Late<ApplyQueue>& apply_queue;
    Late<watch::Hub>& hub;
  };
  using Checked = UniqueFunction<void(std::vector<std::string> blockers)>;
  using AskConsent = UniqueFunction<void(UniqueFunction<void(const std::string& blocker)>)>;

  // The parts and the context outlive it. `on_promoted` runs when this member applies a promotion.
  Standby(const Parts& parts, ServiceContext& context, Task on_promoted);
  ~Standby();

  // An error if the member has --standby-of and its data is not a standby's, so that it would take writes.
  // REQUIRES: the member has the cluster's state, at any index.
  plugin::Status check_options() const;

  // ---- Events
  // The state was loaded or replaced, or this member has gained or lost the leadership.
  void update();
  void on_applied() {
    if (running_) on_change();
  }
  // To be called periodically.
  void tick();
  // Drops everything without a callback, and ends the calls of the service.
  void close();

  // ---- Health. All are empty in a cluster that never was a standby.
  // Why this member cannot be current.
  std::string outage() const;
  // That, and whatever else needs the operator.
  std::vector<std::string> problems() const;
  // See standby::SourceView.
  std::vector<Alarms::Alarm> source_alarms() const;
  std::optional<uint64_t> foreign_fence() const;

  // This member leads a comparison or a promotion.
  bool is_busy() const;

  // ---- For the Standby service and the metrics
  void describe(wire::Arena& arena, api::StandbyResponse* out) const;
  // See standby::Leader. If the member stops leading, the calls of the service are ended instead.
  void check(Checked done);
  void promote(const api::StandbyPromoteRequest& request, AskConsent ask_consent, Checked done);
  void write_metrics(telemetry::MetricsWriter* out) const;

 private:
  struct Running;
  void on_change();
  void announce(const StandbyState& before);
  void update_leader();
  std::vector<std::string> why_no_leader() const;

  const Parts parts_;
  ServiceContext& context_;
  Task on_promoted_;
  std::unique_ptr<Running> running_;  // null: the role is none
  bool is_closed_ = false;
};

}  // namespace quorate::server
