#include "server/rpc/prefix_quotas.h"

#include <algorithm>
#include <boost/container/small_vector.hpp>

#include "api/quota_error.h"
#include "server/state/txn.h"
#include "telemetry/log.h"
#include "telemetry/metrics.h"
#include "telemetry/root_samples.h"

namespace quorate::server {
namespace {

constexpr uint64_t kRecordOverheadBytes = 64;  // at most, beside key and value
// Further below its limit, each put counts as a new key, which saves looking it up.
constexpr uint64_t kNearLimitKeys = 1024;
constexpr uint64_t kQuotaLogIntervalNs = 60'000'000'000;

// Kubernetes updates an object with a finalizer before it deletes it, so overwrites get a quarter more.
bool exceeds(const PrefixQuota& quota, QuotaDemand use, bool is_new_key) {
  if (is_new_key && use.keys >= quota.keys.value_or(UINT64_MAX)) return true;
  return quota.size && use.bytes >= *quota.size + (is_new_key ? 0 : *quota.size / 4);
}

// Without figures: the caller may not be allowed to read the other keys.
api::RpcError quota_error(const PrefixQuota& quota, const mvcc::UsageSums& used, bool is_new_key) {
  std::string text = std::string(api::kQuotaErrorStart) + "\"" + quota.prefix + "\" is used up: ";
  if (is_new_key && used.keys >= quota.keys.value_or(UINT64_MAX))
    text += "it has too many keys; delete some";
  else if (used.history_bytes > used.current_bytes)
    text += "history holds most of its size; compact";
  else
    text += "it is too large; delete keys and compact";
  return {api::GrpcCode::kResourceExhausted, text + ", or raise the quota in --limits-file"};
}

double share_of(uint64_t used, const std::optional<uint64_t>& limit) {
  if (!limit) return 0;
  return *limit == 0 ? 1 : static_cast<double>(used) / static_cast<double>(*limit);
}

}  // namespace

void PrefixQuotas::set_quotas(std::vector<PrefixQuota> quotas) {
  for (size_t i = 0; i < quotas.size(); ++i)
    if (quotas[i].name.empty()) quotas[i].name = std::to_string(i + 1);
  std::ranges::sort(quotas, {}, &PrefixQuota::prefix);
  const std::vector<State> before = std::exchange(states_, {});
  std::vector<std::string> prefixes;
  for (PrefixQuota& quota : quotas) {
    const auto old =
        std::ranges::find_if(before, [&](const State& s) { return s.quota.prefix == quota.prefix; });
    prefixes.push_back(quota.prefix);
    State& state = states_.emplace_back(old != before.end() ? *old : State());
    state.quota = std::move(quota);
    if (!state.in_flight) state.in_flight = std::make_shared<WritesInFlight>(*env_.runtime.executor);
  }
  for (const State& state : before) state.in_flight->waiters->wake();
  prefixes_ = prefixes.empty() ? nullptr : std::make_shared<const mvcc::PrefixSet>(std::move(prefixes));
}

void PrefixQuotas::tick() {
  if (state_.has_store()) counters();
}

const mvcc::PrefixCounters& PrefixQuotas::counters() { return state_.store().count_prefixes(prefixes_); }

bool PrefixQuotas::admit_puts(UnaryCall& call, const api::PutRequest& request, Retry retry) {
  Put put;
  if (!check(call, request, retry, &put)) return false;
  if (put.state != nullptr) call.quota_hold().add(put.state->in_flight, put.demand);
  return true;
}

bool PrefixQuotas::admit_puts(UnaryCall& call, const api::TxnRequest& request, Retry retry) {
  boost::container::small_vector<Put, 4> puts;
  bool is_admitted = true;
  sum_of_puts(request, [&](const api::PutRequest& put) {
    is_admitted = is_admitted && check(call, put, retry, &puts.emplace_back());
    return 0u;
  });
  for (const Put& put : puts)
    if (is_admitted && put.state != nullptr) call.quota_hold().add(put.state->in_flight, put.demand);
  return is_admitted;
}

bool PrefixQuotas::check(UnaryCall& call, const api::PutRequest& request, Retry retry, Put* out) {
  const uint32_t at = prefixes_->find(request.key);
  if (at == mvcc::PrefixSet::kNone) return true;
  State& state = states_[at];
  const mvcc::UsageSums& used = counters()[at].sums;
  *out = {&state, {request.key.size() + request.value.size() + kRecordOverheadBytes, 1}};
  const QuotaDemand highest{used.bytes() + state.in_flight->sum.bytes,
                            used.keys + state.in_flight->sum.keys + kNearLimitKeys};
  if (!request.ignore_value && !exceeds(state.quota, highest, true)) return true;
  // This member's counters may be stale. The leader serves the call, and decides.
  if (member_health_->must_proxy()) return true;
  if (const std::optional<mvcc::KeyVersion> live = state_.store().get(request.key))
    out->demand = {out->demand.bytes + (request.ignore_value ? live->record_size : 0), 0};
  return check_near_limit(call, used, retry, *out);
}

bool PrefixQuotas::check_near_limit(UnaryCall& call, const mvcc::UsageSums& used, Retry retry,
                                    const Put& put) {
  State& state = *put.state;
  const PrefixQuota& quota = state.quota;
  const bool is_new_key = put.demand.keys != 0;
  if (exceeds(quota, {used.bytes(), used.keys}, is_new_key)) {
    ++state.exceeded;
    if (env_.now_ns() >= state.next_log_ns) {
      state.next_log_ns = env_.now_ns() + kQuotaLogIntervalNs;
      log_warn(env_.runtime.log, "a prefix has used up its quota",
               {{"prefix", quota.prefix},
                {"current-bytes", used.current_bytes},
                {"history-bytes", used.history_bytes},
                {"keys", used.keys},
                {"enforced", quota.enforce}});
    }
    if (quota.enforce) call.finish(quota_error(quota, used, is_new_key));
    return !quota.enforce;
  }
  const QuotaDemand possible{used.bytes() + state.in_flight->sum.bytes,
                             used.keys + state.in_flight->sum.keys};
  flow::RetryQueue& waiters = *state.in_flight->waiters;
  if (!quota.enforce || (!exceeds(quota, possible, is_new_key) && !waiters.has_waiters_ahead())) return true;
  // Those writes may fail or take another branch, so they are no reason to refuse this one.
  call.flow().retry(waiters, flow::WaitReason::kQuota, api::rpc_error(api::Error::kTimeout),
                    [retry, call = plugin::Ref<UnaryCall>::share(&call)] { retry(call->context(), call); });
  return false;
}

void PrefixQuotas::describe(std::string_view prefix, wire::Arena& arena,
                            wire::Repeated<api::QuotaUsage>* out) {
  const auto limit = [](const std::optional<uint64_t>& value) {
    return value ? static_cast<int64_t>(*value) : -1;
  };
  for (size_t i = 0; i < states_.size(); ++i) {
    const PrefixQuota& quota = states_[i].quota;
    if (!quota.prefix.starts_with(prefix) && !prefix.starts_with(quota.prefix)) continue;
    const auto& [sums, uncounted_from] = counters()[i];
    out->push_back(arena, {quota.prefix, sums.keys, sums.current_bytes, sums.history_bytes, limit(quota.size),
                           limit(quota.keys), quota.enforce, uncounted_from.has_value()});
  }
}

void PrefixQuotas::write_metrics(bool hides_prefixes, telemetry::MetricsWriter* out) {
  if (!state_.has_store()) return;
  const auto label = hides_prefixes ? &PrefixQuota::name : &PrefixQuota::prefix;
  for (size_t i = 0; i < states_.size(); ++i) {
    const PrefixQuota& quota = states_[i].quota;
    const mvcc::UsageSums& used = counters()[i].sums;
    out->gauge("quorate_prefix_quota_used_ratio",
               "The used share of a quota's size or keys, whichever is higher.",
               std::max(share_of(used.bytes(), quota.size), share_of(used.keys, quota.keys)),
               {{"prefix", quota.*label}, {"enforced", quota.enforce ? "true" : "false"}});
  }
  for (size_t i = 0; i < states_.size(); ++i) {
    out->gauge("quorate_prefix_size_bytes", "The size of a prefix that has a quota, with its history.",
               counters()[i].sums.bytes(), {{"prefix", states_[i].quota.*label}});
  }
  for (const State& state : states_) {
    out->counter("quorate_prefix_quota_exceeded_total", "Puts that a quota refused, or would have.",
                 state.exceeded, {{"prefix", state.quota.*label}});
  }
}

void PrefixQuotas::write_prefixes(telemetry::MetricsWriter* out) const {
  for (const State& state : states_) {
    out->gauge(telemetry::kQuotaPrefixMetric, "The prefix for which a quota's name stands.", 1,
               {{"name", state.quota.name}, {"prefix", state.quota.prefix}});
  }
}

}  // namespace quorate::server
