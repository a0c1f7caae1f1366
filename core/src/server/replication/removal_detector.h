// Decides from the reports of other members whether this one has been removed without learning it from the
// log.
//
// One report proves nothing, because a member that was restarted with --force-new-cluster takes all others
// for removed.
//
// [loop] Borrows its parts.
#pragma once

#include <cstdint>
#include <functional>
#include <set>

#include "quorate/runtime.h"
#include "raft/raft.h"
#include "server/state/membership.h"

namespace quorate::server {

class RemovalDetector {
 public:
  struct Parts {
    Clock& clock;
    plugin::Log* log;
    const raft::RaftCore& raft;
    const Membership& membership;
    std::function<void()> on_removed;  // may run more than once
  };
  explicit RemovalDetector(Parts parts) : parts_(std::move(parts)) {}

  // `has_all_data`: the reporter has every entry that this member can have acknowledged.
  void on_report(MemberId from, bool has_all_data, uint64_t time_without_leader_ns);
  void on_leader_known() { has_seen_leader_ = true; }
  // Another member has had a leader since its start.
  void on_peer_had_leader();
  // Periodic.
  void tick();

  // A forced cluster seems to have replaced this one, so this member must not vote.
  bool is_superseded() const { return superseded_ns_ != 0; }

 private:
  bool is_reported_by_majority() const;

  const Parts parts_;
  std::set<MemberId> reporters_;
  uint64_t superseded_ns_ = 0;
  bool has_seen_leader_ = false;  // this member or another
  bool has_warned_ = false;
};

}  // namespace quorate::server
