#include "server/rpc/client_load.h"

#include <algorithm>
#include <utility>

#include "auth/policy.h"
#include "quorate/auth.h"
#include "quorate/plugin/transport_intake.h"
#include "server/rpc/release.h"
#include "telemetry/log.h"
#include "telemetry/metrics.h"

namespace quorate::server {
namespace {

constexpr uint64_t kLoadSecondNs = 1'000'000'000;
// An estimate that keeps a call waiting may turn out too high meanwhile.
constexpr uint64_t kRetryNs = 100'000'000;
constexpr uint64_t kMaxWaitingBytes = 16u << 20, kWaitingCallBytes = 4096;

bool is_own_client(const Call& call) { return call.caller().origin == Caller::Origin::kClient; }

load::CallerName caller_name(std::string_view user, std::string_view address) {
  return {(user.empty() ? address : user).substr(0, load::kMaxCallerBytes), user.empty()};
}

load::CallerName caller_name(const Call& call) {
  const std::string_view user = user_of(call.caller());
  return caller_name(user, user.empty() ? load::without_port(call.remote()) : std::string_view());
}

// The write is applied, so its client must not time out. Its response also holds up a physical compaction.
bool has_held_write_long(const Call& call, const CallUsage& usage) {
  constexpr uint64_t kMaxHoldNs = 3'000'000'000;
  if (usage.kind != CallUsage::Kind::kWrite) return false;
  const uint64_t delay_ns = usage.delayed_ns + kRetryNs;
  return delay_ns > kMaxHoldNs ||
         (call.deadline_ns() != 0 && call.started_ns() + 2 * delay_ns > call.deadline_ns());
}

}  // namespace

ClientLoad::ClientLoad(const MemberEnv& env, const ReplicatedState& state, Late<watch::Hub>& hub)
    : env_(env),
      state_(state),
      hub_(hub),
      waiting_memory_(plugin::make<flow::Budget>(*env.runtime.executor, kMaxWaitingBytes)) {}

// The code is that of etcd's table of errors, for which its gateway returns 429.
api::RpcError over_limit() {
  const api::ErrorInfo& error = api::info(api::Error::kRequestTooManyRequests);
  return {error.code, std::string(error.text)};
}

void ClientLoad::set_limits(CallerLimits limits) {
  limiter_.set_limits(std::move(limits));
  has_warned_of_identities_ = has_checked_names_ = false;
}

load::Client ClientLoad::client_of(const Call& call) const {
  load::Client client{.user = user_of(call.caller()), .address = load::without_port(call.remote())};
  if (const auto& identity = call.caller().identity) {
    client.roles = auth::roles_of(state_.auth, identity->principal);
    if (!identity->principal.external) client.roles_version = state_.auth.generation();
  }
  return client;
}

// ---- Admission

struct ClientLoad::Waiting {
  plugin::Ref<Call> call;
  CallUsage* usage;
  uint64_t give_up_ns;
  Done done;
  std::optional<flow::Reservation> memory;
};

void ClientLoad::admit(plugin::Ref<Call> call, CallUsage* usage, Done done) {
  if (usage->kind == CallUsage::Kind::kUnlimited || !is_own_client(*call)) return done(std::nullopt);
  const uint64_t now = env_.now_ns();
  uint64_t max_delay = load::Limiter::kMaxDelayNs;
  // The client should learn of the limit, and not only see its deadline pass.
  if (call->deadline_ns() != 0)
    max_delay = std::min(max_delay, (std::max(call->deadline_ns(), now) - now) / 2);
  auto waiting = std::make_unique<Waiting>();
  waiting->call = std::move(call);
  waiting->usage = usage;
  waiting->give_up_ns = now + max_delay;
  waiting->done = std::move(done);
  attempt(std::move(waiting));
}

// A call that is going to be refused waits too. Otherwise a client that retries at once would keep the member
// busy with refusals.
void ClientLoad::attempt(std::unique_ptr<Waiting> waiting) {
  CallUsage& usage = *waiting->usage;
  const uint64_t now = env_.now_ns(), bytes = kWaitingCallBytes + usage.request_bytes;
  const bool has_memory =
      waiting->memory || (bytes <= kMaxWaitingBytes && waiting_memory_->is_available(bytes));
  // All clients share the transport's memory for large requests.
  const bool may_wait = has_memory || usage.request_bytes < plugin::Intake::kLargeRequest;
  const uint64_t max_wait = may_wait ? std::max(waiting->give_up_ns, now) - now : 0;
  const load::Client client = client_of(*waiting->call);
  const load::Verdict verdict = limiter_.acquire(now, client, usage.demand(), max_wait, &usage.estimates);
  if (verdict.exceeded != nullptr) {
    usage.is_limited = true;
    log_excess(client, verdict);
  }
  if (verdict.wait_ns == 0) {
    if (usage.is_limited) ++(verdict.exceeded != nullptr ? reported_ : delayed_);
    return waiting->done(std::nullopt);
  }
  if (max_wait == 0) {
    const bool refuses = !may_wait || is_refusable(*waiting->call, usage);
    ++(refuses ? refused_ : delayed_);
    return waiting->done(refuses ? std::optional(over_limit()) : std::nullopt);
  }
  // A transport admits few calls of a connection at a time, and the next may be a renewal.
  if (has_memory && !waiting->memory) {
    waiting->memory = waiting_memory_->try_reserve(bytes);
    waiting->call->release_slot();
  }
  const bool is_allowed = verdict.is_allowed;
  if (is_allowed) ++delayed_;
  const uint64_t delay = is_allowed ? verdict.wait_ns : std::min(max_wait, kRetryNs);
  usage.delayed_ns += delay;
  waiting->call->enter(Step::kLimit);
  env_.runtime.executor->at(now + delay, [this, is_allowed, waiting = std::move(waiting)]() mutable {
    if (waiting->call->ended()) return;
    is_allowed ? waiting->done(std::nullopt) : attempt(std::move(waiting));
  });
}

bool ClientLoad::is_refusable(const Call& call, const CallUsage& usage) const {
  if (usage.refusable != CallUsage::Refusable::kUnlessRelease)
    return usage.refusable == CallUsage::Refusable::kYes;
  return !is_release(state_, call.method_id(), usage);
}

bool ClientLoad::knows_limits_of(const Call& call, const CallUsage& usage) const {
  const Caller& caller = call.caller();
  const bool is_unknown = caller.credentials && !caller.identity && state_.auth.enabled();
  return !is_unknown || !limiter_.names_identities() || usage.kind == CallUsage::Kind::kUnlimited ||
         !is_own_client(call) || !is_refusable(call, usage);
}

bool ClientLoad::fits_limits(const Call& call, CallUsage* usage, uint64_t bytes) {
  if (!is_own_client(call)) return true;
  const bool is_stream = call.method_id() == api::MethodId::kKVRangeStream;
  if (usage->kind == CallUsage::Kind::kUnlimited) {
    if (!is_stream && call.method_id() != api::MethodId::kKVRange) return true;
    usage->kind = CallUsage::Kind::kRead;  // so large a response is no health check
    usage->estimates = {};
  }
  const load::Client client = client_of(call);
  const load::Verdict verdict =
      limiter_.revise(env_.now_ns(), client, usage->demand(), bytes, is_stream, &usage->estimates);
  if (verdict.is_allowed || has_held_write_long(call, *usage)) return true;
  usage->is_limited = true;
  log_excess(client, verdict);
  return false;
}

void ClientLoad::hold_response(plugin::Ref<Call> call, CallUsage* usage, uint64_t bytes, Task again) {
  if (usage->kind != CallUsage::Kind::kWrite && call->method().kind == api::MethodKind::kUnary) {
    ++refused_;
    return call->finish(over_limit());
  }
  if (!std::exchange(usage->is_response_limited, true)) ++delayed_;
  usage->delayed_ns += kRetryNs;
  call->enter(Step::kLimit);
  env_.runtime.executor->at(env_.now_ns() + kRetryNs,
                            [this, call = std::move(call), usage, bytes, again = std::move(again)]() mutable {
                              if (call->ended()) return;
                              if (!may_respond(*call, usage, bytes))
                                return hold_response(call, usage, bytes, std::move(again));
                              call->enter(Step::kStore);
                              again();
                            });
}

bool ClientLoad::may_replay(const Call& call, uint64_t bytes) {
  if (!has_limits() || !is_own_client(call)) return true;
  const load::Client client = client_of(call);
  const load::Verdict verdict = limiter_.acquire_bytes(env_.now_ns(), client, bytes);
  log_excess(client, verdict);
  return verdict.is_allowed;
}

uint64_t ClientLoad::max_replay_bytes(const Call& call) {
  if (!has_limits() || !is_own_client(call)) return UINT64_MAX;
  return limiter_.max_batch_bytes(env_.now_ns(), client_of(call));
}

bool ClientLoad::may_watch(const Call& call, std::string_view key) {
  if (!has_limits() || !is_own_client(call)) return true;
  const load::Client client = client_of(call);
  const auto count = [](const OpenWatches& watches, std::string_view name) -> uint64_t {
    const auto at = watches.find(name);
    return at == watches.end() ? 0 : at->second;
  };
  const load::Verdict verdict =
      limiter_.check_watch(env_.now_ns(), client, count(watches_of_users_, client.user),
                           count(watches_of_addresses_, client.address));
  if (verdict.exceeded == nullptr) return true;
  log_excess(client, verdict);
  add(call, key, {.limited = 1});
  ++(verdict.is_allowed ? reported_ : refused_);
  return verdict.is_allowed;
}

void ClientLoad::log_excess(const load::Client& client, const load::Verdict& verdict) {
  constexpr uint64_t kMaxLinesPerSecond = 10;
  constexpr std::array<std::string_view, 3> kSubjects = {"user ", "role ", "address "};
  if (!verdict.is_news) return;
  const uint64_t second = env_.now_ns() / kLoadSecondNs;
  if (std::exchange(log_second_, second) != second) lines_in_second_ = 0;
  if (++lines_in_second_ > kMaxLinesPerSecond) return;
  const CallerLimit& limit = *verdict.exceeded;
  log_warn(env_.runtime.log, "a caller is over its limit",
           {LogField::if_present("user", client.user.substr(0, load::kMaxCallerBytes)),
            {"remote", client.address},
            {"limit", std::string(kSubjects.at(static_cast<size_t>(limit.subject))) + limit.name},
            {"exceeded", verdict.what},
            {"enforced", limit.enforce}});
}

// ---- Counting

void ClientLoad::on_request_end(const Call& call, const CallUsage& usage, uint64_t took_ns,
                                uint64_t counted_bytes) {
  using Kind = CallUsage::Kind;
  if (!is_own_client(call)) return;
  const uint64_t now = env_.now_ns();
  const bool has_response = usage.response_bytes != 0;
  meter_.add(
      now, caller_name(call), usage.key,
      {.calls = 1,
       .reads = usage.kind == Kind::kRead || usage.kind == Kind::kList ? 1u : 0u,
       .writes = usage.kind == Kind::kWrite ? 1u : 0u,
       .bytes = usage.request_bytes + usage.response_bytes - std::min(counted_bytes, usage.response_bytes),
       .scanned_keys = usage.scanned_keys,
       .lease_grants = has_response && call.method_id() == api::MethodId::kLeaseGrant ? 1u : 0u,
       .time_ns = took_ns + usage.delayed_ns,
       .limited = usage.is_limited ? 1u : 0u});
  if (has_limits() && usage.kind != Kind::kUnlimited)
    limiter_.settle(now, client_of(call), usage.demand(), usage.estimates, usage.response_bytes);
}

void ClientLoad::add(const Call& call, std::string_view key, const load::Counts& counts) {
  if (is_own_client(call)) meter_.add(env_.now_ns(), caller_name(call), key, counts);
}

ClientLoad::WatchOwner ClientLoad::open_watch(const Call& call, std::string_view key, WatchOwner owner) {
  if (!is_own_client(call)) return nullptr;
  if (owner == nullptr) {
    const load::Client client = client_of(call);
    owner = &*watch_owners_.try_emplace({std::string(client.user), std::string(client.address)}).first;
  }
  const auto& [user, address] = owner->first;
  ++owner->second;
  ++watches_of_users_[user];
  ++watches_of_addresses_[address];
  meter_.open_watch(env_.now_ns(), caller_name(user, address), key);
  return owner;
}

void ClientLoad::close_watch(std::string_view key, WatchOwner owner) {
  if (owner == nullptr) return;
  meter_.close_watch(caller_name(owner->first.first, owner->first.second), key);
  count_down_watches(1, owner);
}

std::function<void(std::string_view)> ClientLoad::close_watches(uint64_t count, WatchOwner owner) {
  if (owner == nullptr) return {};
  auto close = [this, caller = owner->first](std::string_view key) {
    meter_.close_watch(caller_name(caller.first, caller.second), key);
  };
  count_down_watches(count, owner);
  return close;
}

void ClientLoad::count_down_watches(uint64_t count, WatchOwner owner) {
  const auto count_down = [count](auto& counts, const auto& name) {
    if (const auto at = counts.find(name); (at->second -= count) == 0) counts.erase(at);
  };
  count_down(watches_of_users_, owner->first.first);
  count_down(watches_of_addresses_, owner->first.second);
  count_down(watch_owners_, owner->first);
}

void ClientLoad::count_behind(std::string_view key, WatchOwner owner) {
  if (owner != nullptr) meter_.count_behind(caller_name(owner->first.first, owner->first.second), key);
}

load::Report ClientLoad::report(load::Order order, bool totals) {
  if (hub_) hub_->report_behind();
  return meter_.report(env_.now_ns(), order, totals);
}

void ClientLoad::write_metrics(telemetry::MetricsWriter* out) const {
  constexpr uint64_t kWindowNs = load::Meter::kWindowSeconds * kLoadSecondNs;
  const uint64_t since = std::max(env_.now_ns(), kWindowNs) - kWindowNs;
  out->gauge("quorate_limited_callers", "Callers that were over an enforced limit in the last 10 s.",
             limiter_.exceeded_since(since, true));
  out->gauge("quorate_limited_callers_unenforced", "The same for limits that only report.",
             limiter_.exceeded_since(since, false));
  for (const auto& [result, count] :
       {std::pair{"delayed", delayed_}, {"refused", refused_}, {"reported", reported_}})
    out->counter("quorate_limited_calls_total", "Calls that were over a limit.", count, {{"result", result}});
}

void ClientLoad::check_names() {
  constexpr size_t kMaxListed = 10;
  const AuthBackend* backend = env_.host.auth;
  const bool has_external_users =
      backend != nullptr && (backend->verifies_passwords() || backend->verifies_tokens());
  std::string listed;
  uint64_t count = 0;
  for (const CallerLimit& limit : limiter_.limits()) {
    if (limit.subject == CallerLimit::Subject::kAddress || limit.name == CallerLimit::kAnyUser) continue;
    const bool is_role = limit.subject == CallerLimit::Subject::kRole;
    const bool exists = is_role ? limit.name == "root" || state_.auth.roles().contains(limit.name)
                                : has_external_users || state_.auth.find_user(limit.name) != nullptr;
    if (exists || ++count > kMaxListed) continue;
    listed.append(count == 1 ? "" : ", ")
        .append(is_role ? "role " : "user ")
        .append(limit.name, 0, load::kMaxCallerBytes);
  }
  if (count != 0)
    log_warn(env_.runtime.log, "limits name users or roles that do not exist; check their spelling",
             {{"count", count}, {"names", listed}});
}

void ClientLoad::check_identities() {
  if (state_.auth.enabled() && !std::exchange(has_checked_names_, true)) check_names();
  const bool is_in_vain = limiter_.names_identities() && !state_.auth.enabled();
  if (std::exchange(has_warned_of_identities_, is_in_vain) || !is_in_vain) return;
  log_warn(
      env_.runtime.log,
      "authentication is disabled, so limits for roles match nobody, and limits for users match only the "
      "names in client certificates");
}

}  // namespace quorate::server
