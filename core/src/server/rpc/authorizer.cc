#include "server/rpc/authorizer.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "api/ranges.h"
#include "auth/tokens.h"
#include "quorate/plugin/bytes.h"
#include "server/rpc/audit.h"
#include "server/rpc/relay.h"
#include "server/rpc/request_limits.h"
#include "server/rpc/service_context.h"
#include "server/state/entry_kinds.h"
#include "telemetry/log.h"
#include "v2/request.h"

namespace quorate::server {
namespace {

using api::Error;

std::string_view token_of(const Call& call) {
  return call.caller().credentials ? std::string_view(call.caller().credentials->token) : std::string_view();
}

// For a log line or an error text.
std::string_view clipped(std::string_view text) { return text.substr(0, 512); }

// A request with what it may touch.
struct Expanded {
  Expanded(const NodeOptions& options, const Call& call, const plugin::Buffer& request)
      : Expanded(options, call, call.method_id(), request) {}
  Expanded(const NodeOptions& options, const Call& call, api::MethodId method, const plugin::Buffer& request)
      : arena(max_decoded_bytes(options, call.caller())),
        error(auth::expand(method, as_text(request), arena, &access)) {}
  wire::Arena arena;
  auth::Access access;
  const wire::DecodeError error;
};

// Names the first permission that the user lacks. Only for the v2 API: v3 clients compare the text.
api::RpcError v2_denial(const ReplicatedState& state, const auth::Identity& identity,
                        const auth::Access& access) {
  const auto lacks = [&](const KeyAccess& keys) {
    return auth::check(state.auth, state.lessor, &identity, {.level = auth::Level::kUser, .keys = {keys}})
        .has_value();
  };
  api::RpcError denial = api::rpc_error(Error::kPermissionDenied);
  const auto missing = std::find_if(access.keys.begin(), access.keys.end(), lacks);
  if (missing == access.keys.end()) return denial;
  const bool is_key = missing->range_end.empty();
  denial.text.append(": user ").append(clipped(identity.principal.name));
  denial.text.append(missing->write ? " lacks write" : " lacks read").append(" permission on the ");
  denial.text.append(is_key ? "key " : "prefix ").append(clipped(missing->key));
  const std::string prefix = v2::child_prefix(missing->key);
  if (is_key && !lacks({prefix, api::prefix_end(prefix), missing->write}))
    denial.text.append(", which the prefix ").append(clipped(prefix)).append(" does not include");
  return denial;
}

// Setting the same password again must cost no lease, so the tokens that it ends may still renew one. Patroni
// 3.0 gives up its leader when a renewal is refused.
std::shared_ptr<const auth::Identity> for_renewal(const auth::AuthStore& store,
                                                  std::shared_ptr<const auth::Identity> identity) {
  if (auth::has_current_password(store, identity->principal) || !auth::has_same_password(store, *identity))
    return identity;
  auth::Identity renewer = *identity;
  renewer.principal.password_id = store.find_user(renewer.principal.name)->password_id;
  return std::make_shared<const auth::Identity>(std::move(renewer));
}

constexpr std::string_view kUnknownUser = "(unknown user)";

// Whether a plugin's reason has the name as a word, also in another case. The host has put "plugin NAME: "
// before it, and has turned each byte that is not printable ASCII into a question mark. It also cuts a long
// reason short, so the beginning of the name counts as a quote.
bool quotes_name(std::string_view cause, std::string_view name) {
  constexpr size_t kComparedBytes = 32;
  const auto folded = [](char c) { return c < ' ' || c > '~' ? '?' : std::tolower(c); };
  const auto is_in_word = [&](size_t at) {
    return at < cause.size() && std::isalnum(folded(cause[at])) != 0;
  };
  const std::string_view start = name.substr(0, kComparedBytes);
  for (size_t at = cause.find(": "); !start.empty() && at < cause.size(); ++at) {
    if (std::ranges::equal(cause.substr(at, start.size()), start, {}, folded, folded) &&
        (start != name || (!is_in_word(at - 1) && !is_in_word(at + start.size()))))
      return true;
  }
  return false;
}

}  // namespace

struct Authorizer::Pending {
  plugin::Ref<Call> call;
  plugin::Buffer request;
  ProxyableDone done;
  bool is_admission = false;
  bool state_is_current = false;
  bool may_wait = true;
  bool audits_allowed = true;
  bool asked_leader = false;
  // What the plugins reported about the token. Neither: they have not been asked.
  std::optional<Principal> token_principal;
  Denial token_denial;
};

bool Authorizer::applies_to(const Call& call) const {
  const AuthBackend* backend = parts_.env.host.auth;
  // In the last two cases the leader may know that authentication was enabled.
  const bool active = parts_.state.auth.enabled() || state_may_be_stale(call) ||
                      (backend != nullptr && backend->audits()) || parts_.member_health->must_proxy() ||
                      call.method().on_follower == api::OnFollower::kAsksLeader;
  // The peer port has its own guard, and serves only MemberList.
  return active && call.caller().origin != Caller::Origin::kPeer &&
         auth::level_of(call.method().id) != auth::Level::kPublic;
}

bool Authorizer::is_still_allowed(const Call& call) const {
  return call.authorized_at(parts_.state.auth.generation()) || !applies_to(call);
}

// Whether authentication may have been enabled, or a permission revoked, in entries that are not applied
// here.
bool Authorizer::state_may_be_stale(const Call& call) const {
  if (parts_.status.is_auth_replay_pending()) return true;
  const std::string_view token = token_of(call);
  return !token.empty() && auth::index_of_token(token).value_or(Index()) > parts_.state.store().applied();
}

bool Authorizer::has_other_leader() const { return parts_.raft->leader() && !parts_.raft->is_leader(); }

bool Authorizer::logs_in_locally() const {
  return parts_.member_health->facts().directory_is_lost && !has_other_leader() &&
         !parts_.status.is_auth_replay_pending();
}

void Authorizer::add_local_token(std::string_view token, Principal principal) {
  parts_.tokens.add_local(token, std::move(principal), parts_.env.now_ns());
}

bool Authorizer::needs_leader(const Call& call, const auth::Access& access) const {
  // The leader checks each renewal anyway.
  if (call.method().id == api::MethodId::kLeaseKeepAlive) return state_may_be_stale(call);
  if (parts_.member_health->must_proxy() || call.method().on_follower == api::OnFollower::kAsksLeader)
    return true;
  // Plugins are not asked when an entry is applied, so they must see the lease's current keys now.
  const AuthBackend* backend = parts_.env.host.auth;
  return !access.leases.empty() && parts_.state.auth.enabled() && backend != nullptr && backend->authorizes();
}

void Authorizer::authorize(plugin::Ref<Call> call, plugin::Buffer request, ProxyableDone done) {
  auto pending = std::make_unique<Pending>(Pending{std::move(call), std::move(request), std::move(done)});
  pending->is_admission = true;
  pending->audits_allowed = pending->call->caller().origin != Caller::Origin::kChecked;
  decide(std::move(pending));
}

void Authorizer::authorize_again(plugin::Ref<Call> call, plugin::Buffer request, Done done) {
  auto pending = std::make_unique<Pending>(
      Pending{std::move(call), std::move(request),
              [done = std::move(done)](const ProxyableResult& result) mutable { done(result.error); }});
  pending->state_is_current = true;
  pending->audits_allowed = false;
  decide(std::move(pending));
}

Authorizer::Denial Authorizer::check_also(Call& call, plugin::Buffer request) {
  Denial result;
  auto pending = std::make_unique<Pending>(
      Pending{plugin::Ref<Call>::share(&call), std::move(request),
              [&result](const ProxyableResult& decided) { result = decided.error; }});
  pending->state_is_current = true;
  pending->may_wait = false;
  decide(std::move(pending));
  return result;
}

bool Authorizer::has_rights_for(const Call& call, api::MethodId method, const plugin::Buffer& request) const {
  // An identity shows that the leader has enabled authentication, which this member has yet to apply.
  if (!parts_.state.auth.enabled()) return call.caller().identity == nullptr;
  const Expanded expanded(parts_.env.options, call, method, request);
  return expanded.error == wire::DecodeError::kNone && !check(call, expanded.access);
}

bool Authorizer::would_allow(const Call& call, const plugin::Buffer& request) {
  return has_rights_for(call, call.method_id(), request) &&
         !ask_plugins(call, call.method_id(), Expanded(parts_.env.options, call, request).access);
}

void Authorizer::decide(std::unique_ptr<Pending> pending) {
  Call& call = *pending->call;
  if (call.ended()) return;
  const Expanded request(parts_.env.options, call, pending->request);
  if (request.access.level == auth::Level::kPublic) return pending->done({});

  const bool is_behind = parts_.member_health->must_proxy();
  const bool can_catch_up = !pending->state_is_current && !is_behind;
  const bool can_ask = !pending->state_is_current && !pending->asked_leader && has_other_leader();
  const bool is_stale = !pending->state_is_current && state_may_be_stale(call);
  if (is_stale && can_catch_up) return after_barrier(std::move(pending), std::nullopt);
  if (can_ask && needs_leader(call, request.access)) return ask_leader(std::move(pending));
  if (is_stale) return pending->done(ProxyableResult::proxy_or(member_is_behind()));
  if (!parts_.state.auth.enabled()) return conclude(*pending, request.access, std::nullopt);

  Denial denial = pending->token_denial;
  if (pending->token_principal) {
    denial = adopt(call, *pending->token_principal, "token");
  } else if (!denial) {
    denial = identify(call, pending->is_admission);
    const AuthBackend* backend = parts_.env.host.auth;
    if (denial && !token_of(call).empty() && !auth::index_of_token(token_of(call)) && backend != nullptr &&
        backend->verifies_tokens() && pending->may_wait)
      return verify_token(std::move(pending));
  }
  if (!denial && request.error != wire::DecodeError::kNone)
    return call.finish(api::undecodable_request(wire::text_of(request.error)));
  if (!denial) denial = check(call, request.access);
  if (denial && !pending->token_denial) {
    if (can_catch_up && !parts_.cluster->alone() && parts_.raft->leader())
      return after_barrier(std::move(pending), std::move(denial));
    if (is_behind && can_ask) return ask_leader(std::move(pending));
    // The leader has not decided, but may serve the call.
    if (is_behind && pending->is_admission &&
        (call.method().proxying == api::Proxying::kMayProxy ||
         call.method_id() == api::MethodId::kKVRangeStream))
      return pending->done(ProxyableResult::proxy_or(member_is_behind()));
  }
  conclude(*pending, request.access, std::move(denial));
}

// `denial`: by the users and roles.
void Authorizer::conclude(Pending& pending, const auth::Access& access, Denial denial) {
  Call& call = *pending.call;
  call.set_auth_generation(parts_.state.auth.generation());
  if (!denial && parts_.state.auth.enabled()) denial = ask_plugins(call, call.method_id(), access);
  if (denial && !pending.token_denial && *denial == api::rpc_error(Error::kInvalidAuthToken))
    warn(call, "refused an auth token", "it is unknown or has expired, or its user's password was changed");
  if (denial || pending.audits_allowed) audit(call, as_text(pending.request), access, denial);
  if (!denial && pending.is_admission && pending.audits_allowed) expect_result(call, access);
  if (!denial && pending.is_admission) call.context().recheck().on_allowed(call);
  pending.done({std::move(denial)});
}

// The leader gets the identity if this member can establish it, because a simple token lives as long as it is
// used here. Otherwise it verifies the credentials itself.
void Authorizer::ask_leader(std::unique_ptr<Pending> pending) {
  pending->asked_leader = true;
  Call& call = *pending->call;
  const bool is_identified = parts_.state.auth.enabled() && !identify(call, pending->is_admission);
  const plugin::Buffer request = pending->request;
  auto decided = [this, pending = std::move(pending)](std::optional<Decision> decision) mutable {
    if (pending->call->ended()) return;
    pending->call->enter(Step::kAuth);
    if (!decision) return decide(std::move(pending));
    if (decision->identity) pending->call->set_identity(std::move(decision->identity));
    const Expanded expanded(parts_.env.options, *pending->call, pending->request);
    conclude(*pending, expanded.access, std::move(decision->denial));
  };
  call.enter(Step::kProxy);
  request_decision(call, is_identified, request, call.context().scope().guard(std::move(decided)));
}

void Authorizer::after_barrier(std::unique_ptr<Pending> pending, Denial otherwise) {
  pending->call->enter(Step::kRaft);  // or a slow link or disk would look like a slow plugin
  parts_.reads->wait_proxyable([this, pending = std::move(pending),
                                otherwise = std::move(otherwise)](const ProxyableResult& result) mutable {
    if (pending->call->ended()) return;
    if (auto* unary = dynamic_cast<UnaryCall*>(pending->call.get()); unary != nullptr && !result.error)
      unary->end_read_wait(result.confirmed_ns);
    pending->call->enter(Step::kAuth);
    if (result.is_for_leader) return decide(std::move(pending));
    if (result.error && (!otherwise || parts_.status.is_halted()))
      return pending->call->finish(*result.error);
    // If the barrier failed, the earlier denial is found again and becomes final.
    pending->state_is_current = true;
    decide(std::move(pending));
  });
}

void Authorizer::verify_token(std::unique_ptr<Pending> pending) {
  Call& call = *pending->call;
  const std::shared_ptr<const Credentials> credentials = call.caller().credentials;
  auto verified = [this, pending = std::move(pending)](const plugin::Status& status,
                                                       Principal principal) mutable {
    if (pending->call->ended()) return;
    if (status.ok()) {
      pending->token_principal = std::move(principal);
    } else {
      warn(*pending->call, "refused an auth token", status.text());
      const bool is_wrong =
          status.code() == plugin::Code::kInvalid || status.code() == plugin::Code::kNotFound;
      pending->token_denial =
          is_wrong ? api::rpc_error(Error::kInvalidAuthToken)
                   : api::RpcError{api::GrpcCode::kUnavailable,
                                   std::string("etcdserver: cannot verify the token: ") + status.text()};
    }
    decide(std::move(pending));
  };
  parts_.env.host.auth->verify_token(credentials->token, call.context().scope().guard(std::move(verified)));
}

// Sets the caller's identity, as far as that needs no waiting. An anonymous caller gets none, and no denial.
// A token is rechecked only for the client's own requests: a lock that a valid token has asked for goes on.
Authorizer::Denial Authorizer::identify(Call& call, bool rechecks_token) {
  const std::string_view token = token_of(call);
  rechecks_token = rechecks_token && !token.empty() && call.caller().origin == Caller::Origin::kClient;
  // StreamRecheck verifies such a token, so that leases outlast a short outage of its verifier.
  if (rechecks_token && call.method_id() == api::MethodId::kLeaseKeepAlive && call.is_rechecked())
    return std::nullopt;
  if (call.caller().identity && !rechecks_token) return std::nullopt;
  if (!token.empty()) {
    auto identity = auth::index_of_token(token) ? parts_.tokens.find(token, parts_.env.now_ns()) : nullptr;
    if (identity == nullptr) return api::rpc_error(Error::kInvalidAuthToken);
    const bool renews = call.method_id() == api::MethodId::kLeaseKeepAlive;
    call.set_identity(renews ? for_renewal(parts_.state.auth, std::move(identity)) : std::move(identity));
    return std::nullopt;
  }
  if (AuthBackend* backend = parts_.env.host.auth; backend != nullptr && call.connection() != nullptr) {
    Principal principal;
    const plugin::Status status = backend->identify_client(*call.connection(), &principal);
    if (status.ok()) return adopt(call, std::move(principal), "plugin");
    if (status.code() != plugin::Code::kNotFound) {
      warn(call, "cannot identify a client", status.text());
      return api::RpcError{api::GrpcCode::kUnauthenticated, std::string("etcdserver: ") + status.text()};
    }
  }
  const Caller& caller = call.caller();
  if (!caller.credentials || caller.credentials->certificate_name.empty()) return std::nullopt;
  return adopt(call, {.name = caller.credentials->certificate_name}, "certificate");
}

Authorizer::Denial Authorizer::adopt(Call& call, Principal principal, std::string_view method) {
  if (principal.auth_revision != 0 && principal.auth_revision < parts_.state.auth.revision())
    return api::rpc_error(Error::kAuthOldRevision);
  // It was issued in a history that a restore has replaced.
  if (principal.auth_revision > parts_.state.auth.revision()) return api::rpc_error(Error::kInvalidAuthToken);
  auth::Identity identity{.principal = std::move(principal), .method = method};
  if (method == "token" && !identity.principal.external) {
    const auth::User* user = parts_.state.auth.find_user(identity.principal.name);
    if (user != nullptr && auth::has_current_password(parts_.state.auth, identity.principal)) {
      identity.principal.password_id = user->password_id;
      identity.password_series = user->password_series;
    }
  }
  call.set_identity(std::make_shared<const auth::Identity>(std::move(identity)));
  return std::nullopt;
}

Authorizer::Denial Authorizer::check(const Call& call, const auth::Access& access) const {
  const auth::Identity* identity = call.caller().identity.get();
  // A lock that was granted to a valid token goes on after a change of password: it reveals no value.
  if (identity != nullptr && !identity->system && call.caller().origin != Caller::Origin::kInternal &&
      !auth::has_current_password(parts_.state.auth, identity->principal))
    return api::rpc_error(Error::kInvalidAuthToken);
  const std::optional<Error> error = auth::check(parts_.state.auth, parts_.state.lessor, identity, access);
  if (error == Error::kPermissionDenied && api::is_v2(call.method().id))
    return v2_denial(parts_.state, *identity, access);
  return error ? Denial(api::rpc_error(*error)) : std::nullopt;
}

Authorizer::Denial Authorizer::ask_plugins(const Call& call, api::MethodId method,
                                           const auth::Access& access) {
  AuthBackend* backend = parts_.env.host.auth;
  const auth::Identity* identity = call.caller().identity.get();
  if (backend == nullptr || !backend->authorizes() || identity == nullptr || identity->system)
    return std::nullopt;
  const Principal& principal = identity->principal;
  auth::Access all = access;
  auth::add_lease_keys(parts_.state.lessor, &all);
  const CallerDetails caller{auth::roles_of(parts_.state.auth, principal), call.remote()};
  const plugin::Status status =
      backend->authorize(principal, caller, api::method(method).path, {all.keys.data(), all.keys.size()});
  if (status.ok()) return std::nullopt;
  warn(call, "an auth plugin denied a request", status.text(), principal.name);
  if (status.code() == plugin::Code::kRetryable)
    return api::RpcError{api::GrpcCode::kUnavailable, std::string(kUndecidedText) + status.text()};
  api::RpcError denial = api::rpc_error(Error::kPermissionDenied);
  // Clients compare the text, so only a fault of the plugin adds to it.
  if (status.code() == plugin::Code::kInternal) denial.text.append(": ").append(status.text());
  return denial;
}

Authorizer::Denial Authorizer::check_read(Call& call, std::string_view key, std::string_view range_end) {
  if (!parts_.state.auth.enabled()) return std::nullopt;
  auth::Access access{.level = auth::Level::kUser, .keys = {{key, range_end, false}}};
  Denial denial = identify(call, false);
  if (!denial) {
    if (const auto error =
            auth::check(parts_.state.auth, parts_.state.lessor, call.caller().identity.get(), access))
      denial = api::rpc_error(*error);
  }
  if (!denial) denial = check_password(call);
  if (!denial) denial = ask_plugins(call, call.method_id(), access);
  if (denial) audit(call, {}, access, denial);
  // Its watches may be older than authentication.
  if (!denial && !call.is_rechecked()) call.context().recheck().on_allowed(call);
  return denial;
}

Authorizer::Denial Authorizer::check_password(const Call& call) const {
  const Caller& caller = call.caller();
  if (!parts_.state.auth.enabled() || !caller.identity || caller.origin == Caller::Origin::kInternal ||
      auth::has_same_password(parts_.state.auth, *caller.identity))
    return std::nullopt;
  return api::RpcError{api::GrpcCode::kUnavailable,
                       "etcdserver: the user's password was changed; log in, and call again"};
}

bool Authorizer::awaits_role_edit(const Call& call, std::string_view key, std::string_view range_end,
                                  bool is_suspended) {
  using Loss = auth::AuthStore::Loss;
  const auth::Identity* identity = call.caller().identity.get();
  if (!parts_.state.auth.enabled() || identity == nullptr) return false;
  const Loss loss = parts_.state.auth.latest_loss(identity->principal);
  if (loss == Loss::kOther || (loss == Loss::kNone && !is_suspended)) return false;
  const auth::Access access{.level = auth::Level::kUser, .keys = {{key, range_end, false}}};
  return auth::has_same_password(parts_.state.auth, *identity) &&
         auth::check(parts_.state.auth, parts_.state.lessor, identity, access) &&
         !ask_plugins(call, call.method_id(), access);
}

Authorizer::Denial Authorizer::check_lock(UnaryCall& call) {
  wire::Arena arena;
  api::LockRequest request;  // a CampaignRequest begins with the same fields
  if (wire::decode(&request, as_text(call.message()), arena) != wire::DecodeError::kNone) return std::nullopt;
  const std::string prefix = std::string(request.name) + "/", end = api::prefix_end(prefix);
  const auth::Access access{.level = auth::Level::kUser, .keys = {{prefix, end, true}}};
  // As at its admission, and at the write of its key.
  Denial denial = ask_plugins(call, call.method_id(), {});
  if (!denial) denial = ask_plugins(call, api::MethodId::kKVTxn, access);
  if (denial) audit(call, as_text(call.message()), access, denial);
  return denial;
}

Authorizer::Denial Authorizer::check_entry(const EntryView& entry) const {
  if (!parts_.state.auth.enabled()) return std::nullopt;
  auth::Identity identity;
  const bool is_known = auth::decode_identity(entry.identity, &identity);
  if (is_known && !identity.system && !auth::has_current_password(parts_.state.auth, identity.principal))
    return api::rpc_error(Error::kInvalidAuthToken);
  const auto [where, method] = authorization_of(entry.kind);
  if (where != EntryKindInfo::Checked::kAtLeader) return std::nullopt;
  wire::Arena arena(kMaxDecoded);
  auth::Access access;
  if (const auto malformed = auth::expand(method, entry.request, arena, &access);
      malformed != wire::DecodeError::kNone)
    return api::undecodable_request(wire::text_of(malformed));
  const std::optional<Error> error =
      auth::check(parts_.state.auth, parts_.state.lessor, is_known ? &identity : nullptr, access);
  return error ? Denial(api::rpc_error(*error)) : std::nullopt;
}

// ---- Records

void Authorizer::on_failed(const Call& call, const plugin::Buffer& request, const api::RpcError& error) {
  const AuthBackend* backend = parts_.env.host.auth;
  if (backend == nullptr || !backend->audits()) return;
  for (const Error denial :
       {Error::kPermissionDenied, Error::kUserEmpty, Error::kUserNotFound, Error::kInvalidAuthToken}) {
    if (error == api::rpc_error(denial))
      audit(call, as_text(request), Expanded(parts_.env.options, call, request).access, error);
  }
}

void Authorizer::on_login(const Call& call, Principal principal, const Denial& denial,
                          std::string_view cause) {
  if (denial) {
    // An unknown name may be a password that was typed into the wrong field. The reason is withheld as a
    // whole, because gaps in a known text would spell the name.
    if (parts_.state.auth.find_user(principal.name) == nullptr &&
        quotes_name(cause, std::exchange(principal.name, kUnknownUser)))
      cause = "a plugin has refused the login";
    warn(call, "a login failed", denial->text, principal.name, cause);
  }
  if (AuthBackend* backend = parts_.env.host.auth; backend != nullptr && backend->audits())
    audit_login(*backend, call, principal, denial);
}

void Authorizer::audit(const Call& call, std::string_view request, const auth::Access& access,
                       const Denial& denial) {
  AuthBackend* backend = parts_.env.host.auth;
  if (backend == nullptr || !backend->audits()) return;
  if (call.method().id != api::MethodId::kLeaseRevoke)
    return audit_request(*backend, call, request, access, denial);
  auth::Access revoked = access;
  auth::add_lease_keys(parts_.state.lessor, &revoked);
  for (KeyAccess& key : revoked.keys) key.deletes = true;
  audit_request(*backend, call, request, revoked, denial);
}

bool Authorizer::has_inactive_plugin() const {
  const AuthBackend* backend = parts_.env.host.auth;
  return backend != nullptr && backend->authorizes() && !parts_.state.auth.enabled();
}

void Authorizer::check_plugins() {
  const bool is_inactive = has_inactive_plugin();
  if (std::exchange(has_warned_of_plugin_, is_inactive) || !is_inactive) return;
  log_warn(parts_.env.runtime.log,
           "an authorizer plugin is loaded, but enforces nothing while authentication is disabled; run "
           "`quoratectl auth enable`");
}

// At most one line a second, since any client can cause them.
void Authorizer::warn(const Call& call, std::string_view message, std::string_view reason,
                      std::string_view user, std::string_view cause) {
  constexpr uint64_t kIntervalNs = 1'000'000'000;
  const uint64_t now = parts_.env.now_ns();
  if (now < next_warning_ns_) {
    ++suppressed_warnings_;
    return;
  }
  next_warning_ns_ = now + kIntervalNs;
  log_warn(parts_.env.runtime.log, message,
           {{"remote", call.remote()},
            LogField::if_present("user", clipped(user)),
            {"reason", reason},
            LogField::if_present("cause", cause),
            {"suppressed", std::exchange(suppressed_warnings_, 0)}});
}

}  // namespace quorate::server
