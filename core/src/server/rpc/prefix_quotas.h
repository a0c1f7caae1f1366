// Holds writes to the quotas of their prefixes (ADR 34). It decides before a write is proposed, so the apply
// does not depend on a member's limits file.
//
// [loop]
#pragma once

#include <memory>
#include <vector>

#include "api/messages_inspect.h"
#include "mvcc/usage/prefix_counters.h"
#include "quorate/caller_limits.h"
#include "server/member/member_env.h"
#include "server/member/replication.h"
#include "server/rpc/call.h"
#include "server/state/replicated_state.h"

namespace quorate::telemetry {
class MetricsWriter;
}

namespace quorate::server {

class PrefixQuotas {
 public:
  using Retry = void (*)(ServiceContext&, plugin::Ref<UnaryCall>);

  PrefixQuotas(const MemberEnv& env, ReplicatedState& state, const Late<MemberHealth>& member_health)
      : env_(env), state_(state), member_health_(member_health) {}

  // REQUIRES: no prefix is empty or begins with another.
  void set_quotas(std::vector<PrefixQuota> quotas);
  // Lets a new store begin to count.
  void tick();

  // For a call that is authorized. False: it was refused; or writes in flight may fill a quota, and `retry`
  // gets the call once some have ended.
  template <typename Request>
  bool admit(UnaryCall& call, const Request& request, Retry retry) {
    return states_.empty() || admit_puts(call, request, retry);
  }

  // The quotas that overlap `prefix`. They refer to this object until the next set_quotas().
  void describe(std::string_view prefix, wire::Arena& arena, wire::Repeated<api::QuotaUsage>* out);
  // Metrics need no login, so where keys do, each quota's name takes the place of its prefix.
  void write_metrics(bool hides_prefixes, telemetry::MetricsWriter* out);
  // The prefix behind each name, for root.
  void write_prefixes(telemetry::MetricsWriter* out) const;

 private:
  struct State {
    PrefixQuota quota;
    std::shared_ptr<WritesInFlight> in_flight;
    uint64_t exceeded = 0;  // writes
    uint64_t next_log_ns = 0;
  };
  struct Put {
    State* state = nullptr;  // null: its key has no quota
    QuotaDemand demand;
  };

  const mvcc::PrefixCounters& counters();
  bool admit_puts(UnaryCall& call, const api::PutRequest& request, Retry retry);
  bool admit_puts(UnaryCall& call, const api::TxnRequest& request, Retry retry);
  bool check(UnaryCall& call, const api::PutRequest& request, Retry retry, Put* out);
  bool check_near_limit(UnaryCall& call, const mvcc::UsageSums& used, Retry retry, const Put& put);

  const MemberEnv& env_;
  ReplicatedState& state_;
  const Late<MemberHealth>& member_health_;
  std::shared_ptr<const mvcc::PrefixSet> prefixes_;  // null: there are none
  std::vector<State> states_;                        // in its order
};

}  // namespace quorate::server
