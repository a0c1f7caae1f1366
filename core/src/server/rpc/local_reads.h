// Decides whether this member's own state may be served without a read barrier. It may be stale, but never
// older than what the member has served before, also on the leader's behalf
// (docs/adr/0040-monotonic-reads.md).
//
// [loop] Borrows its parts.
#pragma once

#include <memory>
#include <vector>

#include "base/late.h"
#include "server/replication/proxyable.h"
#include "server/rpc/proxied_progress.h"
#include "server/state/replicated_state.h"

namespace quorate::server {

class ReadBarriers;

class LocalReads {
 public:
  struct Parts {
    const ReplicatedState& state;
    Late<ReadBarriers>& barriers;
  };
  explicit LocalReads(const Parts& parts) : parts_(parts) {}

  // ---- After a start or a snapshot. ReadyGate decides.
  void allow(bool is_allowed) { is_allowed_ = is_allowed; }
  bool are_allowed() const { return is_allowed_; }
  // They are allowed, and the member has the cluster's data.
  bool are_served() const;
  // Runs `waiter` once they are served, perhaps within the call.
  void wait(ProxyableDone waiter);
  // Runs the waiters. REQUIRES: an error, or are_allowed().
  void release(const ProxyableResult& result);
  void drop_waiters() { waiters_.clear(); }

  // ---- After proxied responses
  void on_proxied(api::MethodId method, std::string_view response) { proxied_.advance(method, response); }
  // A watch "from now" begins behind this, if this member has not applied it yet.
  const ProxiedProgress& proxied() const { return proxied_; }
  // Whether the state has all of them that such a read could see. `revision`: the one that it names, or 0.
  bool has_applied_proxied(api::MethodId method, int64_t revision) const;
  // To be called periodically while the member follows the log.
  void check_proxied();

 private:
  bool has_applied(const ProxiedProgress& progress) const;

  const Parts parts_;
  bool is_allowed_ = false;
  std::vector<ProxyableDone> waiters_;
  ProxiedProgress proxied_;  // forgotten once it is applied
  bool is_checking_proxied_ = false;
};

}  // namespace quorate::server
