// The part of a member that makes its cluster a standby of another one (docs/operate/standby.md). It starts
// and stops the Forwarder and the Leader as the replicated role changes. In a cluster that never was a
// standby it holds neither, and costs one comparison for each entry.
//
// [loop] Owned by the Server.
#pragma once

#include <memory>

#include "api/messages_standby.h"
#include "server/rpc/service_context.h"

namespace quorate::server {

class Standby {
 public:
  using Checked = UniqueFunction<void(std::vector<std::string> blockers)>;
  using AskConsent = UniqueFunction<void(UniqueFunction<void(const std::string& blocker)>)>;

  // Both outlive it. `on_promoted` runs when this member applies a promotion.
  Standby(Replica& replica, ServiceContext& context, Task on_promoted);
  ~Standby();

  // An error if the member has --standby-of and its data is not a standby's, so that it would take writes.
  // REQUIRES: the member has the cluster's state, at any index.
  plugin::Status check_options() const;

  // ---- Events
  // The state was loaded or replaced, or this member has gained or lost the leadership.
  void update();
  void on_applied() {
    if (parts_) on_change();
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
  struct Parts;
  void on_change();
  void announce(const StandbyState& before);
  void update_leader();
  std::vector<std::string> why_no_leader() const;

  Replica& replica_;
  ServiceContext& context_;
  Task on_promoted_;
  std::unique_ptr<Parts> parts_;  // null: the role is none
  bool is_closed_ = false;
};

}  // namespace quorate::server
