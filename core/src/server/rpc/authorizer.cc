#include "server/rpc/authorizer.h"

#include <algorithm>
#include <utility>

#include "api/ranges.h"
#include "server/replication/replica.h"
#include "server/rpc/request_limits.h"
#include "server/rpc/service_context.h"
#include "telemetry/log.h"
#include "v2/request.h"

namespace quorate::server {
namespace {

using api::Error;

// Of one audit record.
constexpr size_t kMaxAuditedKeys = 128;
constexpr size_t kMaxAuditedBytes = 512;  // of a key or a name

std::string_view token_of(const Call& call) {
  return call.caller().credentials ? std::string_view(call.caller().credentials->token) : std::string_view();
}

std::string_view remote_of(const Call& call) {
  const plugin::ByteView address = call.remote_address();
  return {address.chars(), address.size};
}

std::string_view clipped(std::string_view text) { return text.substr(0, kMaxAuditedBytes); }

std::string_view origin_name(Caller::Origin origin) {
  if (origin == Caller::Origin::kInternal) return "internal";
  return origin == Caller::Origin::kProxied ? "proxied" : "";
}

// Names the first permission that the user lacks. Only for the v2 API: v3 clients compare the text.
api::RpcError v2_denial(const Replica& replica, const auth::Identity& identity, const auth::Access& access) {
  const auto lacks = [&](const KeyAccess& keys) {
    return auth::check(replica.auth, replica.lessor, &identity, {.level = auth::Level::kUser, .keys = {keys}})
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

}  // namespace

struct Authorizer::Pending {
  plugin::Ref<Call> call;
  plugin::Buffer request;
  Done done;
  bool may_wait = true;
  bool state_is_current = false;
  bool audits_allowed = true;
  bool asked_plugins = false;  // about the token
  Denial token_denial;         // what they said
};

bool Authorizer::applies_to(const Call& call) const {
  const AuthBackend* backend = replica_.environment.auth;
  const bool active =
      replica_.auth.enabled() || state_may_be_stale(call) || (backend != nullptr && backend->audits());
  // The peer port has its own guard, and serves only MemberList.
  return active && call.caller().origin != Caller::Origin::kPeer &&
         auth::level_of(call.method().id) != auth::Level::kPublic;
}

// Whether authentication may have been enabled, or a permission revoked, in entries that are not applied
// here.
bool Authorizer::state_may_be_stale(const Call& call) const {
  if (replica_.auth_replay_pending) return true;
  const std::string_view token = token_of(call);
  return !token.empty() && auth::index_of_token(token).value_or(Index()) > replica_.store->applied();
}

void Authorizer::authorize(plugin::Ref<Call> call, plugin::Buffer request, bool may_wait, Done done) {
  auto pending = std::make_unique<Pending>(Pending{std::move(call), std::move(request), std::move(done)});
  pending->may_wait = may_wait;
  pending->state_is_current = !may_wait;
  decide(std::move(pending));
}

void Authorizer::authorize_again(plugin::Ref<Call> call, plugin::Buffer request, Done done) {
  auto pending = std::make_unique<Pending>(Pending{std::move(call), std::move(request), std::move(done)});
  pending->state_is_current = true;
  pending->audits_allowed = false;
  decide(std::move(pending));
}

void Authorizer::decide(std::unique_ptr<Pending> pending) {
  Call& call = *pending->call;
  if (call.ended()) return;
  const bool can_catch_up = !pending->state_is_current && !replica_.must_proxy();
  if (!pending->state_is_current && state_may_be_stale(call)) {
    if (can_catch_up) return after_barrier(std::move(pending), std::nullopt);
    return pending->done(member_is_behind());
  }
  call.set_auth_generation(replica_.auth.generation());

  const bool enabled = replica_.auth.enabled();
  Denial denial = pending->token_denial;
  if (enabled && !denial) denial = identify(call);
  const AuthBackend* backend = replica_.environment.auth;
  if (denial && !call.caller().identity && !token_of(call).empty() && !auth::index_of_token(token_of(call)) &&
      backend != nullptr && backend->verifies_tokens() && pending->may_wait && !pending->asked_plugins)
    return verify_token(std::move(pending));

  wire::Arena arena(max_decoded_bytes(replica_.options, call.caller()));
  auth::Access access;
  const wire::DecodeError undecodable =
      auth::expand(call.method().id, {pending->request.chars(), pending->request.size()}, arena, &access);
  if (!enabled || access.level == auth::Level::kPublic) {
    denial.reset();
  } else if (!denial && undecodable != wire::DecodeError::kNone) {
    return call.finish(api::undecodable_request(wire::text_of(undecodable)));
  } else if (!denial) {
    denial = check(call, access);
  }
  if (denial && can_catch_up && !pending->token_denial && !replica_.cluster->alone() &&
      replica_.raft->leader())
    return after_barrier(std::move(pending), std::move(denial));

  if (enabled && !denial && access.level != auth::Level::kPublic) denial = ask_plugins(call, access);
  if (denial && !pending->token_denial && *denial == api::rpc_error(Error::kInvalidAuthToken))
    warn(call, "refused an auth token", "it is unknown or has expired, or its user's password was changed");
  if (denial || (pending->audits_allowed && access.level != auth::Level::kPublic))
    audit(call, access, denial);
  pending->done(denial);
}

void Authorizer::after_barrier(std::unique_ptr<Pending> pending, Denial otherwise) {
  replica_.pipeline->read_index(
      [this, pending = std::move(pending), otherwise = std::move(otherwise)](const Denial& failed) mutable {
        if (pending->call->ended()) return;
        if (failed && (!otherwise || replica_.halted())) return pending->call->finish(*failed);
        // If the barrier failed, the earlier denial is found again and becomes final.
        pending->state_is_current = true;
        decide(std::move(pending));
      });
}

void Authorizer::verify_token(std::unique_ptr<Pending> pending) {
  pending->asked_plugins = true;
  Call& call = *pending->call;
  const std::shared_ptr<const Credentials> credentials = call.caller().credentials;
  auto verified = [this, alive = call.context().weak(), pending = std::move(pending)](
                      const plugin::Status& status, Principal principal) mutable {
    if (alive.expired() || pending->call->ended()) return;
    if (status.ok()) {
      pending->token_denial = adopt(*pending->call, std::move(principal), "token");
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
  replica_.environment.auth->verify_token(credentials->token, std::move(verified));
}

// Sets the caller's identity, as far as that needs no waiting. An anonymous caller gets none, and no denial.
Authorizer::Denial Authorizer::identify(Call& call) {
  if (call.caller().identity) return std::nullopt;
  if (const std::string_view token = token_of(call); !token.empty()) {
    if (auth::index_of_token(token)) call.set_identity(replica_.tokens.find(token, replica_.now_ns()));
    return call.caller().identity ? Denial() : api::rpc_error(Error::kInvalidAuthToken);
  }
  if (AuthBackend* backend = replica_.environment.auth; backend != nullptr && call.connection() != nullptr) {
    Principal principal;
    const plugin::Status status = backend->identify(call.connection()->info(), &principal);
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
  if (principal.auth_revision != 0 && principal.auth_revision < replica_.auth.revision())
    return api::rpc_error(Error::kAuthOldRevision);
  auth::Identity identity{.principal = std::move(principal), .method = method};
  if (method == "token" && !identity.principal.external) {
    if (const auth::User* user = replica_.auth.find_user(identity.principal.name))
      identity.password_hash = user->password_hash;
  }
  call.set_identity(std::make_shared<const auth::Identity>(std::move(identity)));
  return std::nullopt;
}

Authorizer::Denial Authorizer::check(const Call& call, const auth::Access& access) const {
  const auth::Identity* identity = call.caller().identity.get();
  // A lock that was granted to a valid token goes on after a change of password, as a watch does.
  if (identity != nullptr && identity->password_hash && call.caller().origin != Caller::Origin::kInternal) {
    const auth::User* user = replica_.auth.find_user(identity->principal.name);
    if (user == nullptr || user->password_hash != *identity->password_hash)
      return api::rpc_error(Error::kInvalidAuthToken);
  }
  const std::optional<Error> error = auth::check(replica_.auth, replica_.lessor, identity, access);
  if (error == Error::kPermissionDenied && api::is_v2(call.method().id))
    return v2_denial(replica_, *identity, access);
  return error ? Denial(api::rpc_error(*error)) : std::nullopt;
}

// REQUIRES: the caller has an identity.
Authorizer::Denial Authorizer::ask_plugins(const Call& call, const auth::Access& access) {
  AuthBackend* backend = replica_.environment.auth;
  if (backend == nullptr || call.caller().identity->system) return std::nullopt;
  const Principal& principal = call.caller().identity->principal;
  const plugin::Status status =
      backend->authorize(principal, call.method().path, {access.keys.data(), access.keys.size()});
  if (status.ok()) return std::nullopt;
  warn(call, "an auth plugin denied a request", status.text(), principal.name);
  api::RpcError denial = api::rpc_error(Error::kPermissionDenied);
  // Clients compare the text, so only a fault of the plugin adds to it.
  if (status.code() == plugin::Code::kInternal) denial.text.append(": ").append(status.text());
  return denial;
}

Authorizer::Denial Authorizer::check_read(Call& call, std::string_view key, std::string_view range_end) {
  if (!replica_.auth.enabled()) return std::nullopt;
  auth::Access access{.level = auth::Level::kUser, .keys = {{key, range_end, false}}};
  Denial denial = identify(call);
  if (!denial) {
    if (const auto error = auth::check(replica_.auth, replica_.lessor, call.caller().identity.get(), access))
      denial = api::rpc_error(*error);
  }
  if (denial) audit(call, access, denial);
  return denial;
}

// ---- Logins

bool Authorizer::may_try_login(const std::string& address) const {
  return logins_.allows(address, replica_.now_ns());
}

void Authorizer::on_login(const Call& call, const std::string& address, std::string_view name,
                          const Denial& denial, bool counts) {
  if (counts) logins_.on_failure(address, replica_.now_ns());
  // An unknown name may be a password that was typed into the wrong field.
  if (denial && replica_.auth.find_user(name) == nullptr) name = "(unknown user)";
  if (denial) warn(call, "a login failed", denial->text, name);
  audit(call, {}, denial, name);
}

// ---- Records

void Authorizer::audit(const Call& call, const auth::Access& access, const Denial& denial,
                       std::string_view login_name) {
  AuthBackend* backend = replica_.environment.auth;
  if (backend == nullptr || !backend->audits()) return;
  std::string_view user = login_name, method = login_name.empty() ? "" : "password";
  if (const auto& identity = call.caller().identity; identity && login_name.empty()) {
    user = identity->principal.name;
    method = identity->method;
  }
  std::string record =
      telemetry::to_json_object({{"user", clipped(user)},
                                 LogField::if_present("auth", method),
                                 {"remote", remote_of(call)},
                                 LogField::if_present("origin", origin_name(call.caller().origin)),
                                 {"method", call.method().path},
                                 {"allowed", !denial},
                                 LogField::if_present("error", denial ? std::string_view(denial->text) : ""),
                                 LogField::if_present("target-user", clipped(access.user)),
                                 LogField::if_present("target-role", clipped(access.role))});
  record.pop_back();  // the closing brace
  if (access.keys.size() > kMaxAuditedKeys)
    LogField("keys-omitted", access.keys.size() - kMaxAuditedKeys).append_to(&record);
  std::vector<std::string> leases;
  for (size_t i = 0; i < std::min(access.leases.size(), kMaxAuditedKeys); ++i)
    leases.push_back(api::to_hex(static_cast<uint64_t>(access.leases[i].id)));
  if (!leases.empty()) LogField("leases", leases).append_to(&record);
  for (size_t i = 0; i < std::min(access.keys.size(), kMaxAuditedKeys); ++i) {
    const KeyAccess& keys = access.keys[i];
    record += i == 0 ? ",\"keys\":[" : ",";
    record += telemetry::to_json_object({{"key", clipped(keys.key)},
                                         LogField::if_present("range-end", clipped(keys.range_end)),
                                         {"access", keys.write ? "write" : "read"}});
  }
  record += access.keys.empty() ? "}" : "]}";
  backend->audit(record);
}

// At most one line a second, since any client can cause them.
void Authorizer::warn(const Call& call, std::string_view message, std::string_view reason,
                      std::string_view user) {
  constexpr uint64_t kIntervalNs = 1'000'000'000;
  const uint64_t now = replica_.now_ns();
  if (now < next_warning_ns_) {
    ++suppressed_warnings_;
    return;
  }
  next_warning_ns_ = now + kIntervalNs;
  log_warn(replica_.runtime.log, message,
           {{"remote", remote_of(call)},
            LogField::if_present("user", clipped(user)),
            {"reason", reason},
            {"suppressed", std::exchange(suppressed_warnings_, 0)}});
}

}  // namespace quorate::server
