#include "host/auth/backend.h"

#include <algorithm>
#include <chrono>
#include <deque>
#include <functional>
#include <optional>
#include <set>

#include "host/auth/bcrypt.h"
#include "host/auth/completions.h"
#include "host/auth/detached_pool.h"
#include "host/auth/exception_barrier.h"
#include "host/auth/lifecycle.h"
#include "host/auth/loop_watchdog.h"
#include "host/auth/refusal_cache.h"
#include "host/auth/token_cache.h"
#include "libs/io/base/sha256.h"
#include "libs/loader/auth_result.h"
#include "quorate/plugin/auth_certificate.h"
#include "quorate/plugin/auth_lifecycle.h"
#include "quorate/plugin/auth_policy.h"
#include "quorate/plugin/bytes.h"

namespace quorate::host {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Status;

constexpr uint32_t kPluginThreads = 4;

// Counts it, and names the plugin in its text.
Status failure_of(const std::string& plugin_name, PluginState& state, const Status& status) {
  const bool is_refusal = status.code() == Code::kInvalid || status.code() == Code::kNotFound;
  ++(is_refusal ? state.refusals : state.errors);
  if (!is_refusal) state.failures.on_error(FailureStreak::Clock::now());
  constexpr size_t kMaxTextBytes = 512;
  std::string text(status.text(), std::min<size_t>(status.text_size(), kMaxTextBytes));
  std::replace_if(
      text.begin(), text.end(), [](char c) { return c < ' ' || c > '~'; }, '?');
  if (text.empty()) text = plugin::code_name(status.code());
  return Status(status.code(), "plugin " + plugin_name + ": " + text);
}

// A Principal as plugins see it. Refers to the Principal.
class PrincipalView {
 public:
  explicit PrincipalView(const Principal& principal) {
    groups_.reserve(principal.groups.size());
    for (const std::string& group : principal.groups) groups_.push_back(as_bytes(group));
    info_.name = as_bytes(principal.name);
    info_.external = principal.external ? 1 : 0;
    info_.groups = {groups_.data(), groups_.size()};
    info_.auth_revision = principal.auth_revision;
  }
  const plugin::PrincipalInfo& info() const { return info_; }

 private:
  std::vector<ByteView> groups_;
  plugin::PrincipalInfo info_;
};

using State = std::shared_ptr<PluginState>;

struct Identities {
  plugin::CertificateIdentity* with_certificate;
  plugin::Identity* plain;
};

// Of a plugin that offers both, only the first is asked.
struct Authorizers {
  plugin::CallerAuthorizer* with_caller;
  plugin::Authorizer* plain;
};

// The methods of one plugin that are called on the loop.
template <typename Methods>
struct LoopPlugin {
  // An exception may have left one of the plugin's locks locked. A worker thread that waits for it only makes
  // a request time out, but the loop must not risk it.
  template <typename Call>
  Status ask(LoopWatchdog* watchdog, const Call& call) const {
    if (state->has_thrown)
      return Status(Code::kInternal, "let an exception escape earlier, and is not asked until a restart");
    Status status;
    if (watchdog != nullptr) watchdog->enter(&name);
    Status escaped = call_behind_barrier([&] { status = call(methods); });
    if (watchdog != nullptr) watchdog->leave();
    if (escaped.ok()) return status;
    state->has_thrown = true;
    return escaped;
  }

  std::string name;
  Methods methods;
  State state;
};

// One asynchronous interface of one plugin. It has its own threads, so that a directory that is down delays
// neither tokens nor other plugins.
struct AsyncPlugin {
  AsyncPlugin(AuthPlugin entry, State shared) : plugin(std::move(entry)), state(std::move(shared)) {}
  const AuthPlugin plugin;
  const State state;
  const std::shared_ptr<OpenCalls> calls = std::make_shared<OpenCalls>();
  RefusalCache refusals;
  std::set<std::string, std::less<>> reserved_logins;
  DetachedPool pool{"auth-plugin", kPluginThreads};
};
using Chain = std::deque<AsyncPlugin>;

void read_reserved_logins(AsyncPlugin* verifier) {
  auto* reserver = verifier->plugin.query<plugin::ReservedLogins>();
  if (reserver == nullptr) return;
  const Status escaped = call_behind_barrier([&] {
    for (const ByteView name : reserver->reserved_logins())
      verifier->reserved_logins.emplace(name.chars(), name.size);
  });
  if (!escaped.ok()) verifier->state->has_thrown = true;
}

// The first plugin from `index` on that reserves the name, or the chain's size. Without a name: `index`.
size_t next_plugin(const Chain& chain, size_t index, const std::optional<std::string>& reserved_login) {
  while (reserved_login && index < chain.size() && !chain[index].reserved_logins.contains(*reserved_login))
    ++index;
  return index;
}

// Where a worker thread's call of a plugin reports to.
struct Reply {
  template <typename Completion, typename Call>
  void call_with(const Call& call) const {
    const auto completion = plugin::make<Completion>(sender, open_call);
    const Status escaped = call_behind_barrier([&] { call(completion.get()); });
    if (escaped.ok()) return;
    state->has_thrown = true;
    completion->reject(escaped);
  }

  PendingResults::Sender sender;
  State state;
  OpenCalls::Token open_call;
};

// A request on its way through a Chain.
struct ChainRequest {
  std::function<void(const AuthPlugin&, const Reply&)> call;  // on a worker thread
  std::function<Status(const AuthResult&)> check;             // of a result that is ok; may be empty
  PendingResults::Done done;
  std::string token_digest;                   // empty: it verifies no token
  std::optional<std::string> reserved_login;  // only the plugins that reserve it are asked
};

class Backend final : public HostAuthBackend {
 public:
  Backend(Executor* executor, const AuthBackendOptions& options)
      : executor_(executor),
        options_(options),
        bcrypt_("bcrypt", options.bcrypt_threads),
        cache_(options.token_cache_bytes),
        pending_(executor) {
    for (const AuthPlugin& entry : options_.plugins) {
      const State state = lifecycles_.emplace_back(entry, options_.log).state;
      const Identities identity{entry.query<plugin::CertificateIdentity>(), entry.query<plugin::Identity>()};
      if (identity.with_certificate != nullptr || identity.plain != nullptr)
        identities_.push_back({entry.name, identity, state});
      if (auto* policy = entry.query<plugin::PolicyVersion>())
        policies_.push_back({entry.name, policy, state});
      if (auto* counters = entry.query<plugin::AuthCounters>())
        counters_.push_back({entry.name, counters, state});
      const Authorizers offered{entry.query<plugin::CallerAuthorizer>(), entry.query<plugin::Authorizer>()};
      if (offered.with_caller != nullptr || offered.plain != nullptr)
        authorizers_.push_back({entry.name, offered, state});
      if (entry.query<plugin::PasswordVerifier>() != nullptr)
        read_reserved_logins(&password_verifiers_.emplace_back(entry, state));
      if (entry.query<plugin::TokenVerifier>() != nullptr) token_verifiers_.emplace_back(entry, state);
      if (entry.query<plugin::TokenIssuer>() != nullptr) token_issuers_.emplace_back(entry, state);
    }
    if (options_.log != nullptr && !(identities_.empty() && authorizers_.empty() && counters_.empty()))
      watchdog_ = std::make_unique<LoopWatchdog>(options_.log);
  }

  void stop() override {
    if (std::exchange(is_stopped_, true)) return;
    pending_.stop();
    const auto dropped = std::exchange(verifying_, {});
    std::map<std::string, std::future<void>> stops;
    for (PluginLifecycle& one : lifecycles_) stops.emplace(one.entry.name, one.stop());
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(plugin::kStopSeconds);
    for (const auto& [name, stopped] : stops) {
      if (stopped.wait_until(deadline) == std::future_status::ready || options_.log == nullptr) continue;
      options_.log->write(plugin::LogLevel::kWarn, "host/auth", "an auth plugin has not stopped in time",
                          json_fields({{"plugin", name}}));
    }
  }

  void reload() override {
    for (PluginLifecycle& one : lifecycles_) one.reload();
  }

  std::map<std::string, Counts> counts() const override {
    struct Sink final : plugin::CounterSink {
      void counter(ByteView name, uint64_t value) noexcept override {
        if (plugin::is_counter_name(name) && own.size() < plugin::kMaxCounters)
          own[{name.chars(), name.size}] = value;
      }
      std::map<std::string, uint64_t> own;
    };
    std::map<std::string, Counts> all;
    for (const PluginLifecycle& one : lifecycles_)
      all[one.entry.name] = {one.state->refusals,
                             one.state->errors,
                             {},
                             one.state->failures.seconds(FailureStreak::Clock::now())};
    for (const Chain* chain : {&password_verifiers_, &token_verifiers_, &token_issuers_}) {
      for (const AsyncPlugin& one : *chain) {
        double& latency = all[one.plugin.name].latency_seconds;
        latency = std::max(latency, one.calls->median_seconds());
      }
    }
    for (const auto& one : counters_) {
      Sink sink;
      (void)one.ask(watchdog_.get(),
                    [&](plugin::AuthCounters* asked) { return asked->counters(&sink), Status(); });
      all[one.name].own = std::move(sink.own);
    }
    return all;
  }

  uint64_t policy_version() override {
    std::vector<uint64_t> parts;
    parts.reserve(authorizers_.size() + policies_.size());
    for (const auto& one : authorizers_) parts.push_back(one.state->reloads);
    for (const auto& one : policies_)
      (void)one.ask(watchdog_.get(), [&](plugin::PolicyVersion* asked) {
        return parts.push_back(asked->policy_version()), Status();
      });
    if (policy_parts_.empty()) policy_parts_.resize(parts.size());
    return std::exchange(policy_parts_, parts) == parts ? policy_version_ : ++policy_version_;
  }

  std::map<std::string, double> oldest_call_seconds() const override {
    std::map<std::string, double> ages;
    for (const AuthPlugin& entry : options_.plugins) ages[entry.name] = 0;
    for (const Chain* chain : {&password_verifiers_, &token_verifiers_, &token_issuers_}) {
      for (const AsyncPlugin& one : *chain) {
        double& age = ages[one.plugin.name];
        age = std::max(age, one.calls->oldest_seconds());
      }
    }
    return ages;
  }

  void hash_password(std::string_view password, TextDone done) override {
    run_bcrypt(
        [password = std::string(password), cost = options_.bcrypt_cost] {
          AuthResult result;
          result.status = bcrypt_hash(password, cost, &result.text);
          return result;
        },
        [done = std::move(done)](AuthResult result) mutable { done(result.status, std::move(result.text)); });
  }

  void check_password(std::string_view password, std::string_view hash,
                      UniqueFunction<void(const Status&)> done) override {
    run_bcrypt([password = std::string(password), hash = std::string(hash),
                cost = options_.bcrypt_cost] { return AuthResult::of(bcrypt_check(password, hash, cost)); },
               [done = std::move(done)](const AuthResult& result) mutable { done(result.status); });
  }

  Status identify(const plugin::ConnectionInfo& connection, Principal* out) override {
    return identify_with(connection, nullptr, out);
  }

  Status identify_client(plugin::Connection& connection, Principal* out) override {
    void* certificate = identities_.empty() ? nullptr : connection.query(plugin::ClientCertificate::kId);
    return identify_with(connection.info(), static_cast<plugin::ClientCertificate*>(certificate), out);
  }

  Status identify_with(const plugin::ConnectionInfo& connection, plugin::ClientCertificate* certificate,
                       Principal* out) {
    struct Sink final : plugin::PrincipalSink {
      void principal(const plugin::PrincipalInfo& info) noexcept override {
        if (!result) result = AuthResult::of_principal(info);
      }
      std::optional<AuthResult> result;
    };
    for (const auto& identity : identities_) {
      Sink sink;
      Status status = identity.ask(watchdog_.get(), [&](const Identities& asked) {
        if (asked.with_certificate != nullptr && certificate != nullptr)
          return asked.with_certificate->identify(connection, certificate->info(), &sink);
        return asked.plain != nullptr ? asked.plain->identify(connection, &sink) : Status(Code::kNotFound);
      });
      if (status.code() == Code::kNotFound) continue;
      if (status.ok())
        status =
            sink.result ? sink.result->status : Status(Code::kInternal, "answered ok without a principal");
      if (!status.ok()) return failure_of(identity.name, *identity.state, status);
      identity.state->failures.on_success();
      *out = std::move(sink.result->principal);
      return {};
    }
    return Status(Code::kNotFound);
  }

  bool verifies_passwords() const override { return !password_verifiers_.empty(); }

  void verify_password(std::string_view name, std::string_view password, PrincipalDone done) override {
    // LDAP takes an empty password for an anonymous login, and reports success.
    if (password.empty()) return refuse(Status(Code::kInvalid, "the password is empty"), std::move(done));
    ChainRequest request;
    request.call = [name = std::string(name), password = std::string(password)](const AuthPlugin& entry,
                                                                                const Reply& reply) {
      reply.call_with<VerifierCompletion>([&](plugin::Completion* completion) {
        entry.query<plugin::PasswordVerifier>()->verify_password(as_bytes(name), as_bytes(password),
                                                                 completion);
      });
    };
    request.check = [](const AuthResult& result) {
      return result.principal.external
                 ? Status()
                 : Status(Code::kInternal, "answered a login with a user of the cluster");
    };
    request.done = with_principal(std::move(done));
    const size_t owner = next_plugin(password_verifiers_, 0, std::string(name));
    if (owner == password_verifiers_.size()) return ask(&password_verifiers_, 0, std::move(request));
    request.reserved_login = name;
    ask(&password_verifiers_, owner, std::move(request));
  }

  bool verifies_tokens() const override { return !token_verifiers_.empty(); }

  void verify_token(std::string_view token, PrincipalDone done) override {
    if (is_stopped_) return;
    if (const Principal* known = cache_.find(token, now_unix_s())) {
      executor_->defer(
          [done = std::move(done), principal = *known]() mutable { done({}, std::move(principal)); });
      return;
    }
    if (token.size() > plugin::kMaxTokenBytes)
      return refuse(Status(Code::kInvalid, "the token is too long"), std::move(done));
    // Calls with the same token share one verification, and so keep their order.
    const auto [entry, is_new] = verifying_.try_emplace(std::string(token));
    entry->second.push_back(std::move(done));
    if (is_new) start_verifying(entry->first);
  }

  bool issues_tokens() const override { return !token_issuers_.empty(); }

  void issue_token(const Principal& principal, TextDone done) override {
    ChainRequest request;
    request.call = [principal](const AuthPlugin& entry, const Reply& reply) {
      const PrincipalView who(principal);
      reply.call_with<IssuerCompletion>([&](IssuerCompletion* completion) {
        if (principal.needs_recheck) completion->set_recheck();
        if (principal.expires_watches) completion->set_expires_watches();
        completion->set_password_id(principal.password_id);
        entry.query<plugin::TokenIssuer>()->issue_token(who.info(), completion);
      });
    };
    request.done = [done = std::move(done)](AuthResult result) mutable {
      // The login was right, so the error must not say that the credentials are wrong.
      if (result.status.code() == Code::kNotFound || result.status.code() == Code::kInvalid)
        result.status = Status(Code::kUnsupported, std::string(result.status.text()));
      done(result.status, std::move(result.text));
    };
    ask(&token_issuers_, 0, std::move(request));
  }

  bool authorizes() const override { return !authorizers_.empty(); }

  Status authorize(const Principal& principal, const CallerDetails& details, std::string_view method_path,
                   std::span<const KeyAccess> keys) override {
    if (authorizers_.empty()) return {};
    const PrincipalView who(principal);
    std::vector<plugin::KeyUse> uses;
    uses.reserve(keys.size());
    for (const KeyAccess& key : keys)
      uses.push_back({as_bytes(key.key), as_bytes(key.range_end), key.write ? 1u : 0u});
    std::vector<ByteView> roles;
    roles.reserve(details.roles.size());
    for (const std::string& role : details.roles) roles.push_back(as_bytes(role));
    const plugin::CallerInfo caller{.principal = &who.info(),
                                    .roles = {roles.data(), roles.size()},
                                    .address = as_bytes(details.address)};
    const plugin::View<plugin::KeyUse> used(uses.data(), uses.size());
    for (const auto& authorizer : authorizers_) {
      const Status status = authorizer.ask(watchdog_.get(), [&](const Authorizers& asked) {
        return asked.with_caller != nullptr
                   ? asked.with_caller->authorize(caller, as_bytes(method_path), used)
                   : asked.plain->authorize(who.info(), as_bytes(method_path), used);
      });
      if (!status.ok()) return failure_of(authorizer.name, *authorizer.state, status);
      authorizer.state->failures.on_success();
    }
    return {};
  }

  bool audits() const override { return options_.audit_log != nullptr; }
  bool audits_reads() const override { return options_.audits_reads; }
  bool audits_results() const override { return options_.audits_results; }

  void audit(std::string_view record) override {
    if (audits()) options_.audit_log->write(record);
  }

 private:
  uint64_t now_unix_s() const { return executor_->clock().unix_ns() / 1'000'000'000; }

  static PendingResults::Done with_principal(PrincipalDone done) {
    return [done = std::move(done)](AuthResult result) mutable {
      done(result.status, std::move(result.principal));
    };
  }

  void refuse(Status status, PrincipalDone done) {
    pending_.expect(0, with_principal(std::move(done))).send(AuthResult::of(std::move(status)));
  }

  static void submit(DetachedPool* pool, const PendingResults::Sender& sender, Task work) {
    if (!pool->submit(std::move(work)))
      sender.send(
          AuthResult::of(Status(Code::kRetryable, "too many requests are waiting for a worker thread")));
  }

  void run_bcrypt(UniqueFunction<AuthResult()> work, PendingResults::Done done) {
    const PendingResults::Sender sender = pending_.expect(0, std::move(done));
    submit(&bcrypt_, sender, [sender, work = std::move(work)]() mutable { sender.send(work()); });
  }

  void start_verifying(const std::string& token) {
    ChainRequest request;
    request.call = [token](const AuthPlugin& entry, const Reply& reply) {
      reply.call_with<VerifierCompletion>([&](plugin::Completion* completion) {
        entry.query<plugin::TokenVerifier>()->verify_token(as_bytes(token), completion);
      });
    };
    request.check = [this](const AuthResult& result) {
      const bool has_expired = result.expires_unix_s != 0 && result.expires_unix_s <= now_unix_s();
      return has_expired ? Status(Code::kInvalid, "the token has expired") : Status();
    };
    request.done = [this, token](const AuthResult& result) {
      if (result.status.ok() && result.expires_unix_s != 0)
        cache_.insert(token, result.principal, result.expires_unix_s);
      auto waiting = verifying_.extract(token);
      for (PrincipalDone& done : waiting.mapped()) done(result.status, result.principal);
    };
    const auto digest = new_sha256();
    digest->add(token);
    request.token_digest = digest->finish();
    ask(&token_verifiers_, 0, std::move(request));
  }

  // Asks the plugins from `index` on, until one returns something else than not_found.
  void ask(Chain* chain, size_t index, ChainRequest request) {
    AsyncPlugin& asked = (*chain)[index];
    auto call = request.call;
    const Status* remembered = asked.refusals.find(request.token_digest, executor_->clock().monotonic_ns());
    const PendingResults::Sender sender = pending_.expect(
        options_.plugin_timeout_ns,
        [this, chain, index, request = std::move(request)](AuthResult result) mutable {
          AsyncPlugin& from = (*chain)[index];
          if (result.is_remembered && !request.token_digest.empty())
            from.refusals.insert(request.token_digest, result.status, executor_->clock().monotonic_ns());
          if (result.status.code() == Code::kNotFound) {
            const size_t next = next_plugin(*chain, index + 1, request.reserved_login);
            if (next < chain->size()) return ask(chain, next, std::move(request));
            // The name is known, so it is the password that is wrong.
            if (request.reserved_login)
              result.status = Status(Code::kInvalid, std::string(result.status.text()));
          }
          if (result.status.ok() && request.check) result.status = request.check(result);
          if (result.status.ok())
            from.state->failures.on_success();
          else
            result = AuthResult::of(failure_of(from.plugin.name, *from.state, result.status));
          request.done(std::move(result));
        });
    if (remembered != nullptr) return sender.send(AuthResult::of(*remembered));
    const auto deadline =
        std::chrono::steady_clock::now() + std::chrono::nanoseconds(options_.plugin_timeout_ns);
    submit(&asked.pool, sender,
           [call = std::move(call), entry = asked.plugin, state = asked.state, calls = asked.calls, sender,
            deadline] {
             // A plugin that recovers does not start with the requests that timed out meanwhile.
             if (std::chrono::steady_clock::now() < deadline) call(entry, {sender, state, calls->begin()});
           });
  }

  Executor* const executor_;
  const AuthBackendOptions options_;
  std::vector<LoopPlugin<Identities>> identities_;
  std::vector<LoopPlugin<Authorizers>> authorizers_;
  std::vector<LoopPlugin<plugin::PolicyVersion*>> policies_;
  std::vector<LoopPlugin<plugin::AuthCounters*>> counters_;
  std::unique_ptr<LoopWatchdog> watchdog_;  // refers to the names in those
  std::deque<PluginLifecycle> lifecycles_;
  std::vector<uint64_t> policy_parts_;
  uint64_t policy_version_ = 0;
  Chain password_verifiers_, token_verifiers_, token_issuers_;
  DetachedPool bcrypt_;
  TokenCache cache_;
  std::unordered_map<std::string, std::vector<PrincipalDone>> verifying_;  // by token
  PendingResults pending_;
  bool is_stopped_ = false;
};

}  // namespace

std::unique_ptr<HostAuthBackend> HostAuthBackend::make(Executor* executor,
                                                       const AuthBackendOptions& options) {
  return std::make_unique<Backend>(executor, options);
}

}  // namespace quorate::host
