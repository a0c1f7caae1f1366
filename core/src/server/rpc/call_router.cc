#include "server/rpc/call_router.h"

#include "base/assert.h"
#include "server/replication/member_health.h"
#include "server/replication/pipeline/read_barriers.h"
#include "server/rpc/relay.h"
#include "server/rpc/service_context.h"
#include "server/state/alarms.h"

namespace quorate::server {

route_rules::Facts CallRouter::facts() const {
  const MemberInfo* self = parts_.membership.find(parts_.membership.self);
  return {.must_proxy = parts_.health->must_proxy(),
          .is_standby = upstream_ != nullptr && parts_.standby.is_standby(),
          .is_learner = self != nullptr && self->is_learner};
}

Route CallRouter::route(const Call& call, Need need, int64_t revision) const {
  route_rules::Facts f = facts();
  if (need != Need::kSerializableRead) return route_rules::route(need, f);
  f.is_forwarded = call.caller().is_forwarded();
  f.serves_local_reads = parts_.local_reads.are_served();
  f.has_applied_proxied = parts_.local_reads.has_applied_proxied(call.method_id(), revision);
  const Route chosen = route_rules::route(need, f);
  QUORATE_ASSERT(
      f.has_applied_proxied || f.is_learner || chosen == Route::kLeader || chosen == Route::kAfterBarrier,
      "no read is older than a response that was proxied before it");
  return chosen;
}

bool CallRouter::is_sealed_against(Need need) const {
  return need == Need::kKeyRead && parts_.alarms.is_sealed();
}

void CallRouter::follow(Route route, plugin::Ref<UnaryCall> call, Need need, Work here) {
  if (route == Route::kSource) {
    call->enter(Step::kProxy);
    return upstream_->forward(call, [this, call, need, here = std::move(here)]() mutable {
      call->enter(Step::kAdmission);
      serve(std::move(call), need, std::move(here));
    });
  }
  if (route == Route::kLeader) return relay(std::move(call));
  if (route != Route::kRefused && need != Need::kSerializableRead) parts_.on_linearizable_read(*call);
  call->enter(route == Route::kAfterSourceBarrier ? Step::kProxy : Step::kRaft);
  wait(route,
       [this, need, call = std::move(call), here = std::move(here)](const ProxyableResult& result) mutable {
         if (call->ended()) return;
         if (result.is_for_leader) return relay(std::move(call));
         if (result.error) return call->finish(*result.error);
         call->end_read_wait(result.confirmed_ns);
         if (is_sealed_against(need)) return call->finish(cluster_is_sealed());
         parts_.authorizer.check_after_wait(*call, call->message(),
                                            [call, here = std::move(here)](const MaybeError& denial) mutable {
                                              denial ? call->finish(*denial) : here(*call);
                                            });
       });
}

void CallRouter::wait(Route route, ProxyableDone done) {
  switch (route) {
    case Route::kHere:
      return done({});
    case Route::kAfterCatchUp:
      return parts_.local_reads.wait(std::move(done));
    case Route::kAfterBarrier:
      return parts_.barriers->wait_proxyable(std::move(done));
    case Route::kAfterSourceBarrier:
      return upstream_->read_barrier(
          [done = std::move(done)](const MaybeError& error) mutable { done({error}); });
    case Route::kLeader:
      return done(ProxyableResult::proxy_or(member_is_behind()));
    case Route::kRefused:
      return done({api::rpc_error(api::Error::kNotSupportedForLearner)});
    case Route::kSource:
      QUORATE_ASSERT(false, "no read is forwarded to the source");
  }
}

void CallRouter::on_leader(plugin::Ref<UnaryCall> call, uint64_t timeout_ns, Work work) {
  serve(std::move(call), Need::kOtherRead, [this, timeout_ns, work = std::move(work)](UnaryCall& c) mutable {
    c.enter(Step::kOther);
    c.take_long({});
    c.release_slot();
    if (parts_.raft->is_leader()) return work(c);
    if (c.caller().is_forwarded()) return c.finish(api::rpc_error(api::Error::kLeaderChanged));
    relay(plugin::Ref<UnaryCall>::share(&c), timeout_ns);
  });
}

void CallRouter::wait_to_read(const Call& call, Need need, int64_t revision, ProxyableDone done) {
  wait(route(call, need, revision),
       [this, need, done = std::move(done)](const ProxyableResult& result) mutable {
         done(!result.error && is_sealed_against(need) ? ProxyableResult{cluster_is_sealed()} : result);
       });
}

void CallRouter::renew_at_source(int64_t lease, Upstream::Renewed done) {
  QUORATE_ASSERT(facts().is_standby, "only a standby has a source");
  upstream_->renew(lease, std::move(done));
}

void CallRouter::wait_for_probe(Upstream::ReadWaiter done) {
  if (route_rules::route(Need::kProbe, facts()) == Route::kAfterSourceBarrier)
    return upstream_->read_barrier(std::move(done));
  parts_.barriers->wait(std::move(done));
}

bool CallRouter::lacks_source() const { return facts().is_standby && !upstream_->outage().empty(); }

void CallRouter::on_proxied_response(api::MethodId method, const plugin::Buffer& response) {
  if (!facts().is_learner) parts_.local_reads.on_proxied(method, {response.chars(), response.size()});
}

void CallRouter::tick() {
  route_rules::Facts f = facts();
  if (!f.must_proxy) return parts_.local_reads.check_proxied();
  parts_.barriers->fail_proxyable(member_is_behind());
  f.serves_local_reads = false;  // as for the reads that wait
  if (route_rules::route(Need::kSerializableRead, f) == Route::kLeader)
    parts_.local_reads.release(ProxyableResult::proxy_or(member_is_behind()));
}

}  // namespace quorate::server
