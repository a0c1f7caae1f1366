#include "server/rpc/stream_recheck.h"

#include <algorithm>

#include "base/assert.h"
#include "base/durations.h"
#include "quorate/plugin/auth_revocation.h"
#include "server/rpc/service_context.h"
#include "telemetry/log.h"

namespace quorate::server {
namespace {

// New requests wait for a verifier's threads behind at most this many.
constexpr size_t kMaxRechecks = 8;
constexpr size_t kVisitsPerIteration = 16;

bool ends_with_token(api::Lifetime lifetime, const Principal& principal) {
  switch (lifetime) {
    case api::Lifetime::kBounded:
      return false;
    case api::Lifetime::kAwaitsLock:
    case api::Lifetime::kOpenEnded:
      return principal.needs_recheck;
    case api::Lifetime::kObserves:
    case api::Lifetime::kWatches:
      break;
  }
  return principal.needs_recheck || principal.expires_watches;
}

bool has_same_rights(const Principal& a, const Principal& b) {
  return a.name == b.name && a.external == b.external && std::ranges::is_permutation(a.groups, b.groups);
}

api::RpcError roles_have_changed() {
  return {api::GrpcCode::kUnavailable, "etcdserver: the token's user or roles have changed; call again"};
}

// etcd's client gives a watch up on Unauthenticated. On Unavailable it logs in again, and resumes.
api::RpcError ending_of(const Call& call, const api::RpcError& error) {
  if (call.method_id() != api::MethodId::kWatch || error.grpc_code == api::GrpcCode::kUnavailable)
    return error;
  return {api::GrpcCode::kUnavailable, error.text + "; log in, and watch again"};
}

}  // namespace

StreamRecheck::StreamRecheck(const MemberEnv& env, ReplicatedState& state,
                             const Late<MemberHealth>& member_health, CallRegistry& calls)
    : env_(env), state_(state), member_health_(member_health), calls_(calls), scope_(env.runtime.executor) {}

void StreamRecheck::on_allowed(Call& call) {
  const Caller& caller = call.caller();
  if (!caller.identity || caller.origin != Caller::Origin::kClient || !caller.credentials ||
      !ends_with_token(call.method().lifetime, caller.identity->principal))
    return;
  Token& token = tokens_[caller.credentials->token];
  const bool is_new = !call.is_rechecked();
  call.set_rechecked();
  // A renewal is not verified, so its principal is no news.
  if (!is_new && call.method_id() == api::MethodId::kLeaseKeepAlive) return;
  accept(token, caller.identity->principal);
  if (is_new) token.calls.push_back(plugin::Ref<Call>::share(&call));
}

void StreamRecheck::tick() {
  for (auto entry = tokens_.begin(); entry != tokens_.end();) {
    Token& token = entry->second;
    std::erase_if(token.calls, [](const auto& call) { return call->ended(); });
    if (!token.calls.empty() && state_.auth.enabled()) check_token(entry);
    entry = token.calls.empty() && !token.is_pending ? tokens_.erase(entry) : std::next(entry);
  }
  verify_due();
  check_policy();
}

void StreamRecheck::check_token(Tokens::iterator entry) {
  Token& token = entry->second;
  const uint64_t now = env_.now_ns();
  const AuthBackend* backend = env_.host.auth;
  if (auth::index_of_token(entry->first)) {
    if (const auto identity = state_.tokens.find(entry->first, now)) {
      token.was_found = true;
      return accept(token, identity->principal);
    }
    // A member that cannot follow the log does not learn of new logins.
    if (token.was_found || !member_health_->must_proxy())
      return end_calls(token, api::rpc_error(api::Error::kInvalidAuthToken));
  } else if (now >= token.due_ns && !token.is_pending && backend != nullptr && backend->verifies_tokens()) {
    token.is_pending = true;
    due_.push_back(entry);
  }
  if (now >= token.give_up_ns) {
    log_ending(token);
    end_calls(token,
              {api::GrpcCode::kUnavailable, "etcdserver: cannot verify the token again; call again later"});
  }
}

void StreamRecheck::verify_due() {
  while (verifying_ < kMaxRechecks && !due_.empty()) {
    const Tokens::iterator entry = due_.front();
    due_.pop_front();
    QUORATE_ASSERT(entry->second.is_pending, "a queued token is kept");
    entry->second.is_pending = !entry->second.calls.empty();
    if (!entry->second.is_pending) continue;
    ++verifying_;
    auto verified = [this, &token = entry->second](const plugin::Status& status, const Principal& principal) {
      --verifying_;
      token.is_pending = false;
      token.due_ns = env_.now_ns() + kSecond;
      const bool is_refused =
          status.code() == plugin::Code::kInvalid || status.code() == plugin::Code::kNotFound;
      token.failure = status.text_size() != 0 ? status.text() : plugin::code_name(status.code());
      if (status.ok()) accept(token, principal);
      if (is_refused) log_ending(token);
      if (is_refused) end_calls(token, api::rpc_error(api::Error::kInvalidAuthToken));
      verify_due();
    };
    env_.host.auth->verify_token(entry->first, scope_.guard(std::move(verified)));
  }
}

void StreamRecheck::accept(Token& token, const Principal& principal) {
  constexpr uint64_t kMaxSeconds = 3600;  // the wall clock may be corrected meanwhile
  if (!has_same_rights(token.principal, principal)) {
    end_calls(token, roles_have_changed());
    token.principal = principal;
  }
  const uint64_t unix_ns = env_.runtime.executor->clock().unix_ns(), unix_s = unix_ns / kSecond;
  const uint64_t expires_s = std::clamp(principal.expires_unix_s, unix_s + 1, unix_s + kMaxSeconds);
  token.due_ns = env_.now_ns() + (expires_s * kSecond - unix_ns);
  token.failure.clear();
  token.give_up_ns = token.due_ns + plugin::kRecheckGraceSeconds * kSecond;
}

void StreamRecheck::end_calls(Token& token, const api::RpcError& error) {
  const auto shared = std::make_shared<const api::RpcError>(error);
  for (plugin::Ref<Call>& call : std::exchange(token.calls, {}))
    visits_.push_front({std::move(call), shared});
  schedule_visits();
}

// One line a second at most, since an outage ends the streams of all tokens.
void StreamRecheck::log_ending(const Token& token) {
  if (token.calls.empty()) return;
  if (env_.now_ns() < next_warning_ns_) {
    ++suppressed_warnings_;
    return;
  }
  next_warning_ns_ = env_.now_ns() + kSecond;
  log_warn(env_.runtime.log, "ended the streams of an auth token",
           {{"remote", token.calls.front()->remote()},
            {"reason", token.failure.empty() ? "it was not verified again in time" : token.failure},
            {"suppressed", std::exchange(suppressed_warnings_, 0)}});
}

void StreamRecheck::check_policy() {
  AuthBackend* backend = env_.host.auth;
  // A round ends before the next begins, so that frequent changes leave no stream out.
  if (backend == nullptr || !backend->authorizes() || (!visits_.empty() && !visits_.back().error)) return;
  const uint64_t version = backend->policy_version();
  if (std::exchange(policy_version_, version) == version || !state_.auth.enabled()) return;
  calls_.for_each([this](Call& call) { visits_.push_back({plugin::Ref<Call>::share(&call), nullptr}); });
  schedule_visits();
}

void StreamRecheck::schedule_visits() {
  if (visits_.empty() || std::exchange(is_scheduled_, true)) return;
  env_.runtime.executor->post(scope_.guard([this] { make_visits(); }));
}

void StreamRecheck::make_visits() {
  is_scheduled_ = false;
  for (size_t i = 0; i < kVisitsPerIteration && !visits_.empty(); ++i) {
    Visit visit = std::move(visits_.front());
    visits_.pop_front();
    Call& call = *visit.call;
    if (call.ended()) continue;
    if (visit.error) {
      const api::RpcError error = ending_of(call, *visit.error);
      call.as_stream() != nullptr ? call.as_stream()->finish_for_resume(error) : call.finish(error);
    } else if (call.method().lifetime == api::Lifetime::kAwaitsLock) {
      if (const auto denial = call.context().authorizer().check_lock(static_cast<UnaryCall&>(call)))
        call.finish(*denial);
    } else if (StreamCall* stream = call.as_stream()) {
      if (const std::optional<int64_t> next = stream->check_some_watches(visit.first_watch))
        visits_.push_back({std::move(visit.call), nullptr, *next});
    }
  }
  schedule_visits();
}

}  // namespace quorate::server
