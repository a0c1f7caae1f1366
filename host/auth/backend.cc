#include "host/auth/backend.h"

#include <algorithm>
#include <chrono>
#include <deque>
#include <functional>
#include <optional>

#include "host/auth/answer.h"
#include "host/auth/bcrypt.h"
#include "host/auth/detached_pool.h"
#include "host/auth/exception_barrier.h"
#include "host/auth/loop_watchdog.h"
#include "host/auth/open_calls.h"
#include "host/auth/token_cache.h"
#include "quorate/plugin/auth_policy.h"

namespace quorate::host {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Status;

constexpr uint32_t kPluginThreads = 4;

ByteView view(std::string_view text) { return {text.data(), text.size()}; }

Status named(const std::string& plugin_name, const Status& status) {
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
    for (const std::string& group : principal.groups) groups_.push_back(view(group));
    info_.name = view(principal.name);
    info_.external = principal.external ? 1 : 0;
    info_.groups = {groups_.data(), groups_.size()};
    info_.auth_revision = principal.auth_revision;
  }
  const plugin::PrincipalInfo& info() const { return info_; }

 private:
  std::vector<ByteView> groups_;
  plugin::PrincipalInfo info_;
};

template <typename Interface>
class CompletionBase : public plugin::Counted<Interface>, public plugin::PasswordBinding {
 public:
  CompletionBase(PendingAnswers::Sender sender, OpenCalls::Token call)
      : sender_(std::move(sender)), call_(std::move(call)) {}
  ~CompletionBase() override {
    if (!is_answered_)
      answer(AuthAnswer::of(Status(Code::kInternal, "dropped the request without an answer")));
  }

  void* query(const char* id) noexcept final {
    return std::string_view(id) == PasswordBinding::kId ? static_cast<PasswordBinding*>(this) : nullptr;
  }
  uint64_t password_id() noexcept final { return password_id_; }
  void set_password_id(uint64_t id) noexcept final { password_id_ = id; }

  void reject(const Status& why) noexcept final {
    answer(AuthAnswer::of(why.ok() ? Status(Code::kInternal, "rejected with the status ok") : why));
  }

 protected:
  void answer(AuthAnswer result) {
    if (is_answered_.exchange(true)) return;
    call_.reset();
    sender_.send(std::move(result));
  }

 private:
  const PendingAnswers::Sender sender_;
  OpenCalls::Token call_;
  std::atomic<bool> is_answered_{false};
  std::atomic<uint64_t> password_id_{0};
};

class VerifierCompletion final : public CompletionBase<plugin::Completion> {
 public:
  using CompletionBase::CompletionBase;
  void accept(const plugin::PrincipalInfo& info) noexcept override {
    AuthAnswer result = AuthAnswer::of_principal(info);
    if (!result.principal.external) result.principal.password_id = password_id();
    answer(std::move(result));
  }
};

class IssuerCompletion final : public CompletionBase<plugin::TokenCompletion> {
 public:
  using CompletionBase::CompletionBase;
  void issue(ByteView token) noexcept override { answer(AuthAnswer::of_token(token)); }
};

// Set once an exception has escaped from a plugin. Shared by all of its interfaces, and by their threads.
using HasThrown = std::shared_ptr<std::atomic<bool>>;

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
    if (*has_thrown)
      return Status(Code::kInternal, "let an exception escape earlier, and is not asked until a restart");
    Status status;
    if (watchdog != nullptr) watchdog->enter(&name);
    Status escaped = call_behind_barrier([&] { status = call(methods); });
    if (watchdog != nullptr) watchdog->leave();
    if (escaped.ok()) return status;
    *has_thrown = true;
    return escaped;
  }

  std::string name;
  Methods methods;
  HasThrown has_thrown;
};

// One asynchronous interface of one plugin. It has its own threads, so that a directory that is down delays
// neither tokens nor other plugins.
struct AsyncPlugin {
  AsyncPlugin(AuthPlugin entry, HasThrown flag) : plugin(std::move(entry)), has_thrown(std::move(flag)) {}
  const AuthPlugin plugin;
  const HasThrown has_thrown;
  const std::shared_ptr<OpenCalls> calls = std::make_shared<OpenCalls>();
  DetachedPool pool{"auth-plugin", kPluginThreads};
};
using Chain = std::deque<AsyncPlugin>;

// Where a worker thread's call of a plugin reports to.
struct Reply {
  template <typename Completion, typename Call>
  void call_with(const Call& call) const {
    const auto completion = plugin::make<Completion>(sender, open_call);
    const Status escaped = call_behind_barrier([&] { call(completion.get()); });
    if (escaped.ok()) return;
    *has_thrown = true;
    completion->reject(escaped);
  }

  PendingAnswers::Sender sender;
  HasThrown has_thrown;
  OpenCalls::Token open_call;
};

// A request on its way through a Chain.
struct ChainRequest {
  std::function<void(const AuthPlugin&, const Reply&)> call;  // on a worker thread
  std::function<Status(const AuthAnswer&)> check;             // of an answer that is ok; may be empty
  PendingAnswers::Done done;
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
      const auto has_thrown = std::make_shared<std::atomic<bool>>(false);
      if (auto* identity = entry.query<plugin::Identity>())
        identities_.push_back({entry.name, identity, has_thrown});
      const Authorizers offered{entry.query<plugin::CallerAuthorizer>(), entry.query<plugin::Authorizer>()};
      if (offered.with_caller != nullptr || offered.plain != nullptr)
        authorizers_.push_back({entry.name, offered, has_thrown});
      if (entry.query<plugin::PasswordVerifier>() != nullptr)
        password_verifiers_.emplace_back(entry, has_thrown);
      if (entry.query<plugin::TokenVerifier>() != nullptr) token_verifiers_.emplace_back(entry, has_thrown);
      if (entry.query<plugin::TokenIssuer>() != nullptr) token_issuers_.emplace_back(entry, has_thrown);
    }
    if (options_.log != nullptr && !(identities_.empty() && authorizers_.empty()))
      watchdog_ = std::make_unique<LoopWatchdog>(options_.log);
  }

  void stop() override {
    is_stopped_ = true;
    pending_.stop();
    const auto dropped = std::exchange(verifying_, {});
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
          AuthAnswer answer;
          answer.status = bcrypt_hash(password, cost, &answer.text);
          return answer;
        },
        [done = std::move(done)](AuthAnswer answer) mutable { done(answer.status, std::move(answer.text)); });
  }

  void check_password(std::string_view password, std::string_view hash,
                      UniqueFunction<void(const Status&)> done) override {
    run_bcrypt([password = std::string(password), hash = std::string(hash),
                cost = options_.bcrypt_cost] { return AuthAnswer::of(bcrypt_check(password, hash, cost)); },
               [done = std::move(done)](const AuthAnswer& answer) mutable { done(answer.status); });
  }

  Status identify(const plugin::ConnectionInfo& connection, Principal* out) override {
    struct Sink final : plugin::PrincipalSink {
      void principal(const plugin::PrincipalInfo& info) noexcept override {
        if (!answer) answer = AuthAnswer::of_principal(info);
      }
      std::optional<AuthAnswer> answer;
    };
    for (const auto& identity : identities_) {
      const std::string& name = identity.name;
      Sink sink;
      const Status status = identity.ask(
          watchdog_.get(), [&](plugin::Identity* asked) { return asked->identify(connection, &sink); });
      if (status.code() == Code::kNotFound) continue;
      if (!status.ok()) return named(name, status);
      if (!sink.answer) return named(name, Status(Code::kInternal, "answered ok without a principal"));
      if (!sink.answer->status.ok()) return named(name, sink.answer->status);
      *out = std::move(sink.answer->principal);
      return {};
    }
    return Status(Code::kNotFound);
  }

  bool verifies_passwords() const override { return !password_verifiers_.empty(); }

  void verify_password(std::string_view name, std::string_view password, PrincipalDone done) override {
    // LDAP takes an empty password for an anonymous login, and answers that it succeeded.
    if (password.empty()) return refuse(Status(Code::kInvalid, "the password is empty"), std::move(done));
    ChainRequest request;
    request.call = [name = std::string(name), password = std::string(password)](const AuthPlugin& entry,
                                                                                const Reply& reply) {
      reply.call_with<VerifierCompletion>([&](plugin::Completion* completion) {
        entry.query<plugin::PasswordVerifier>()->verify_password(view(name), view(password), completion);
      });
    };
    request.check = [](const AuthAnswer& answer) {
      return answer.principal.external
                 ? Status()
                 : Status(Code::kInternal, "answered a login with a user of the cluster");
    };
    request.done = with_principal(std::move(done));
    ask(&password_verifiers_, 0, std::move(request));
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
        completion->set_password_id(principal.password_id);
        entry.query<plugin::TokenIssuer>()->issue_token(who.info(), completion);
      });
    };
    request.done = [done = std::move(done)](AuthAnswer answer) mutable {
      // The login was right, so the error must not say that the credentials are wrong.
      if (answer.status.code() == Code::kNotFound || answer.status.code() == Code::kInvalid)
        answer.status = Status(Code::kUnsupported, std::string(answer.status.text()));
      done(answer.status, std::move(answer.text));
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
      uses.push_back({view(key.key), view(key.range_end), key.write ? 1u : 0u});
    std::vector<ByteView> roles;
    roles.reserve(details.roles.size());
    for (const std::string& role : details.roles) roles.push_back(view(role));
    const plugin::CallerInfo caller{
        .principal = &who.info(), .roles = {roles.data(), roles.size()}, .address = view(details.address)};
    const plugin::View<plugin::KeyUse> used(uses.data(), uses.size());
    for (const auto& authorizer : authorizers_) {
      const Status status = authorizer.ask(watchdog_.get(), [&](const Authorizers& asked) {
        return asked.with_caller != nullptr ? asked.with_caller->authorize(caller, view(method_path), used)
                                            : asked.plain->authorize(who.info(), view(method_path), used);
      });
      if (!status.ok()) return named(authorizer.name, status);
    }
    return {};
  }

  bool audits() const override { return options_.audit_log != nullptr; }

  void audit(std::string_view record) override {
    if (audits()) options_.audit_log->write(record);
  }

 private:
  uint64_t now_unix_s() const { return executor_->clock().unix_ns() / 1'000'000'000; }

  static PendingAnswers::Done with_principal(PrincipalDone done) {
    return [done = std::move(done)](AuthAnswer answer) mutable {
      done(answer.status, std::move(answer.principal));
    };
  }

  void refuse(Status status, PrincipalDone done) {
    pending_.expect(0, with_principal(std::move(done))).send(AuthAnswer::of(std::move(status)));
  }

  static void submit(DetachedPool* pool, const PendingAnswers::Sender& sender, Task work) {
    if (!pool->submit(std::move(work)))
      sender.send(
          AuthAnswer::of(Status(Code::kRetryable, "too many requests are waiting for a worker thread")));
  }

  void run_bcrypt(UniqueFunction<AuthAnswer()> work, PendingAnswers::Done done) {
    const PendingAnswers::Sender sender = pending_.expect(0, std::move(done));
    submit(&bcrypt_, sender, [sender, work = std::move(work)]() mutable { sender.send(work()); });
  }

  void start_verifying(const std::string& token) {
    ChainRequest request;
    request.call = [token](const AuthPlugin& entry, const Reply& reply) {
      reply.call_with<VerifierCompletion>([&](plugin::Completion* completion) {
        entry.query<plugin::TokenVerifier>()->verify_token(view(token), completion);
      });
    };
    request.check = [this](const AuthAnswer& answer) {
      const bool has_expired = answer.expires_unix_s != 0 && answer.expires_unix_s <= now_unix_s();
      return has_expired ? Status(Code::kInvalid, "the token has expired") : Status();
    };
    request.done = [this, token](const AuthAnswer& answer) {
      if (answer.status.ok() && answer.expires_unix_s != 0)
        cache_.insert(token, answer.principal, answer.expires_unix_s);
      auto waiting = verifying_.extract(token);
      for (PrincipalDone& done : waiting.mapped()) done(answer.status, answer.principal);
    };
    ask(&token_verifiers_, 0, std::move(request));
  }

  // Asks the plugins from `index` on, until one answers something else than not_found.
  void ask(Chain* chain, size_t index, ChainRequest request) {
    AsyncPlugin& asked = (*chain)[index];
    auto call = request.call;
    const PendingAnswers::Sender sender =
        pending_.expect(options_.plugin_timeout_ns,
                        [this, chain, index, request = std::move(request)](AuthAnswer answer) mutable {
                          if (answer.status.code() == Code::kNotFound && index + 1 < chain->size())
                            return ask(chain, index + 1, std::move(request));
                          if (answer.status.ok() && request.check) answer.status = request.check(answer);
                          if (!answer.status.ok())
                            answer = AuthAnswer::of(named((*chain)[index].plugin.name, answer.status));
                          request.done(std::move(answer));
                        });
    const auto deadline =
        std::chrono::steady_clock::now() + std::chrono::nanoseconds(options_.plugin_timeout_ns);
    submit(&asked.pool, sender,
           [call = std::move(call), entry = asked.plugin, has_thrown = asked.has_thrown, calls = asked.calls,
            sender, deadline] {
             // A plugin that recovers does not start with the requests that timed out meanwhile.
             if (std::chrono::steady_clock::now() < deadline)
               call(entry, {sender, has_thrown, calls->begin()});
           });
  }

  Executor* const executor_;
  const AuthBackendOptions options_;
  std::vector<LoopPlugin<plugin::Identity*>> identities_;
  std::vector<LoopPlugin<Authorizers>> authorizers_;
  std::unique_ptr<LoopWatchdog> watchdog_;  // refers to the names in those two
  Chain password_verifiers_, token_verifiers_, token_issuers_;
  DetachedPool bcrypt_;
  TokenCache cache_;
  std::unordered_map<std::string, std::vector<PrincipalDone>> verifying_;  // by token
  PendingAnswers pending_;
  bool is_stopped_ = false;
};

}  // namespace

std::unique_ptr<HostAuthBackend> HostAuthBackend::make(Executor* executor,
                                                       const AuthBackendOptions& options) {
  return std::make_unique<Backend>(executor, options);
}

}  // namespace quorate::host
