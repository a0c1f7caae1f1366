// Brings the source's fence into line with the standby's role, whichever leader has set that role:
//   fencing             raises it, reads the source's last state, and commits the promotion or its abort
//   following, broken   lifts the fences of aborted attempts, which are committed as such
//   primary (forced)    raises it as soon as the source responds again
//
// [loop] On the leader.
#pragma once

#include "server/standby/poller.h"

namespace quorate::server::standby {

// Why a CORRUPT alarm among `fences` stops a promotion; empty: all are this standby's.
std::string describe_foreign_fence(const StandbyState& state, const std::vector<uint64_t>& fences);

class Fence {
 public:
  // The session outlives it.
  explicit Fence(Session& session) : session_(session), scope_(session.executor()) {}

  // To be called at first, and when the role has changed. `poller` is null unless the standby follows, and
  // lives until the next call.
  void on_role(Poller* poller);

 private:
  void raise();
  void read_last_state();
  void promote(const Poller::Reading& reading);
  void retry(const api::RpcError& error);
  void abort(const std::string& cause);
  void lift();
  void raise_late();

  Session& session_;
  Scope scope_;  // reset with the role
  Poller* poller_ = nullptr;
  uint64_t deadline_ns_ = 0;
};

}  // namespace quorate::server::standby
