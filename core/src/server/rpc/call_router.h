// Takes a call to where route_rules.h says that it is served. A handler validates its request, and then only
// states what it needs.
//
// [loop] Borrows its parts.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/late.h"
#include "server/rpc/call.h"
#include "server/rpc/local_reads.h"
#include "server/rpc/route_rules.h"

namespace quorate::raft {
class RaftCore;
}

namespace quorate::server {

class Alarms;
class Authorizer;
class MemberHealth;
class Membership;
struct StandbyState;

// The source of a standby, as the router uses it. No callback runs after the node has closed.
class Upstream {
 public:
  using ReadWaiter = UniqueFunction<void(const std::optional<api::RpcError>&)>;
  // Neither an error nor a TTL: the cluster has been promoted, and renews the lease itself.
  using Renewed = UniqueFunction<void(const api::RpcError&, std::optional<int64_t> ttl_seconds)>;

  // Has the source serve the call. If the cluster is promoted first, `run_locally` runs instead.
  virtual void forward(plugin::Ref<UnaryCall> call, Task run_locally) = 0;
  // Waits until this member has applied every write that either cluster has acknowledged.
  virtual void read_barrier(ReadWaiter done) = 0;
  virtual void renew(int64_t lease, Renewed done) = 0;
  // Why this member cannot be current; empty: it is, or was a moment ago.
  virtual std::string outage() const = 0;

 protected:
  ~Upstream() = default;
};

class CallRouter {
 public:
  using Work = UniqueFunction<void(UnaryCall&)>;
  struct Parts {
    const Late<MemberHealth>& health;
    Late<ReadBarriers>& barriers;
    const Late<raft::RaftCore>& raft;
    const Membership& membership;
    const StandbyState& standby;
    const Alarms& alarms;
    LocalReads& local_reads;
    Authorizer& authorizer;
    std::function<void(UnaryCall&)> on_linearizable_read;  // before it waits
  };
  explicit CallRouter(Parts parts) : parts_(std::move(parts)) {}

  // `revision`, here and below: the one that a serializable read names, or 0.
  Route route(const Call& call, Need need, int64_t revision = 0) const;

  // ---- Unary calls
  // Runs `here(call)` once this member may serve the call, perhaps before this returns. Otherwise the call
  // gets the response of the leader or the source, or an error.
  template <typename Here>
  void serve(plugin::Ref<UnaryCall> call, Need need, Here here, int64_t revision = 0) {
    const Route chosen = route(*call, need, revision);
    if (chosen == Route::kHere) return here(*call);
    follow(chosen, std::move(call), need, std::move(here));
  }
  // Runs `work` on the leader, once that has applied its log and has checked the caller against it.
  // `timeout_ns` replaces the request timeout.
  void on_leader(plugin::Ref<UnaryCall> call, uint64_t timeout_ns, Work work);

  // ---- Streams and probes
  // `done` may run before this returns. REQUIRES: a need to read.
  void wait_to_read(const Call& call, Need need, int64_t revision, ProxyableDone done);
  // REQUIRES: the renewal's route is kSource.
  void renew_at_source(int64_t lease, Upstream::Renewed done);
  void wait_for_probe(Upstream::ReadWaiter done);

  // ---- The member's state
  // Borrowed until the next call; may be null.
  void set_upstream(Upstream* upstream) { upstream_ = upstream; }
  // This is a standby that cannot be current.
  bool lacks_source() const;
  // The leader's response, or its first part, is about to be passed on.
  void on_proxied_response(api::MethodId method, const plugin::Buffer& response);
  // To be called periodically, after the disks were sampled, and when a snapshot has been installed.
  void tick();

 private:
  route_rules::Facts facts() const;
  // To be asked after the read barrier, which may have applied the seal.
  bool is_sealed_against(Need need) const;
  void follow(Route route, plugin::Ref<UnaryCall> call, Need need, Work here);
  void wait(Route route, ProxyableDone done);

  const Parts parts_;
  Upstream* upstream_ = nullptr;
};

}  // namespace quorate::server
