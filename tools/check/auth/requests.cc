#include "tools/check/auth/requests.h"

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <fstream>
#include <mutex>
#include <optional>

#include "quorate/plugin/auth_login.h"
#include "quorate/plugin/auth_revocation.h"

namespace quorate::check::auth {
namespace {

using plugin::ByteView;
using plugin::PasswordVerifier;
using plugin::Status;
using plugin::TokenIssuer;
using plugin::TokenVerifier;
using Clock = std::chrono::steady_clock;

constexpr std::chrono::seconds kCompletionTimeout(5);  // the host's
constexpr char kCredential[] = "the password or token";
std::atomic<int> held_completions{0};

// Shared by the check and the completion, which the plugin may keep for as long as it likes.
class Outcome {
 public:
  void complete(AuthResult result, std::string fault) {
    const std::lock_guard lock(mutex_);
    if (result_) return;  // the first one counts
    result_ = std::move(result);
    fault_ = std::move(fault);
    if (fault_.empty() && Clock::now() > deadline_) fault_ = "answered after more than 5 s";
    completed_.notify_all();
  }

  // Fails the check if the plugin has broken a rule of Completion.
  AuthResult wait() {
    std::unique_lock lock(mutex_);
    if (!completed_.wait_until(lock, deadline_, [this] { return result_.has_value(); }))
      fail("the plugin never completed the request: no answer within 5 s");
    if (!fault_.empty()) fail("the plugin " + fault_);
    return *result_;
  }

 private:
  const Clock::time_point deadline_ = Clock::now() + kCompletionTimeout;
  std::mutex mutex_;
  std::condition_variable completed_;
  std::optional<AuthResult> result_;
  std::string fault_;
};

template <typename Interface>
class Recorder : public plugin::Counted<Interface>,
                 public plugin::PasswordBinding,
                 public plugin::VerdictOptions,
                 public plugin::WatchExpiry {
 public:
  Recorder(std::shared_ptr<Outcome> outcome, uint64_t password_id)
      : outcome_(std::move(outcome)), password_id_(password_id) {
    ++held_completions;
  }
  ~Recorder() override {
    --held_completions;
    outcome_->complete({}, "never completed the request: it released it without an answer");
  }
  void* query(const char* id) noexcept final {
    if (std::string_view(id) == VerdictOptions::kId) return static_cast<VerdictOptions*>(this);
    if (std::string_view(id) == WatchExpiry::kId) return static_cast<WatchExpiry*>(this);
    return std::string_view(id) == PasswordBinding::kId ? static_cast<PasswordBinding*>(this) : nullptr;
  }
  uint64_t password_id() noexcept final { return password_id_; }
  void set_password_id(uint64_t id) noexcept final {
    require(!has_result_, "set_password_id() was called after the answer, when the host has used the number");
    password_id_ = id;
  }
  void set_recheck() noexcept final {
    require(!has_result_, "set_recheck() was called after the answer, so the host would end no stream");
    needs_recheck_ = true;
  }
  bool needs_recheck() noexcept final { return needs_recheck_ = offers_recheck; }
  void remember_refusal() noexcept final {
    require(!has_result_, "remember_refusal() was called after the answer, when it has no effect");
  }
  void set_expires_watches() noexcept final {
    require(!has_result_,
            "set_expires_watches() was called after the answer, so the host would end no watch");
    expires_watches_ = true;
  }
  bool expires_watches() noexcept final { return expires_watches_ = offers_watch_expiry; }
  bool offers_recheck = false, offers_watch_expiry = false;

  void reject(const Status& why) noexcept final {
    has_result_ = true;
    outcome_->complete(AuthResult::of(screened(why)), why.ok() ? "rejected with the status ok" : "");
  }

 protected:
  // `result` has an error if the host would refuse it.
  void record(AuthResult result) {
    has_result_ = true;
    result.principal.needs_recheck = needs_recheck_;
    result.principal.expires_watches = expires_watches_;
    result.principal.password_id = password_id_;
    outcome_->complete(result, result.status.text());
  }

 private:
  const std::shared_ptr<Outcome> outcome_;
  std::atomic<uint64_t> password_id_;
  std::atomic<bool> has_result_{false}, needs_recheck_{false}, expires_watches_{false};
};

struct PrincipalRecorder final : Recorder<plugin::Completion> {
  using Recorder::Recorder;
  void accept(const plugin::PrincipalInfo& info) noexcept override {
    hesitate();
    record(AuthResult::of_principal(info));
  }
};

struct TokenRecorder final : Recorder<plugin::TokenCompletion> {
  using Recorder::Recorder;
  void issue(ByteView token) noexcept override {
    hesitate();
    add_secret({token.chars(), token.size}, kCredential);
    rescreen_log();
    record(AuthResult::of_token(token));
  }
};

}  // namespace

AuthResult log_in(PasswordVerifier* verifier, const std::string& name, const std::string& password) {
  const auto outcome = std::make_shared<Outcome>();
  if (name.find(password) == std::string::npos) add_secret(password, kCredential);
  verifier->verify_password(Lender()(name), Lender()(password),
                            plugin::make<PrincipalRecorder>(outcome, 0).get());
  AuthResult result = outcome->wait();
  require(!result.status.ok() || result.principal.external,
          "the plugin answered a login with a user of the cluster; the principal must be external");
  return result;
}

AuthResult verify(TokenVerifier* verifier, const std::string& token) {
  const auto outcome = std::make_shared<Outcome>();
  add_secret(token, kCredential);
  verifier->verify_token(Lender()(token), plugin::make<PrincipalRecorder>(outcome, 0).get());
  return outcome->wait();
}

AuthResult issue(TokenIssuer* issuer, const Principal& principal) {
  const auto outcome = std::make_shared<Outcome>();
  {
    Lender lend;
    std::vector<ByteView> groups;
    groups.reserve(principal.groups.size());
    for (const std::string& group : principal.groups) groups.push_back(lend(group));
    const plugin::PrincipalInfo info{.name = lend(principal.name),
                                     .external = principal.external ? 1u : 0u,
                                     .groups = {groups.data(), groups.size()},
                                     .auth_revision = principal.auth_revision};
    const auto recorder = plugin::make<TokenRecorder>(outcome, principal.password_id);
    recorder->offers_recheck = principal.needs_recheck;
    recorder->offers_watch_expiry = principal.expires_watches;
    issuer->issue_token(info, recorder.get());
  }
  return outcome->wait();
}

int count_held_completions() { return held_completions; }

std::string show(Principal principal) {
  std::sort(principal.groups.begin(), principal.groups.end());
  std::string text =
      (principal.external ? "the external user " : "the cluster's user ") + quote(principal.name);
  for (const std::string& group : principal.groups) text.append(", group ").append(quote(group));
  return text;
}

bool is_same(const Principal& a, const Principal& b) {
  return a.name == b.name && a.external == b.external && std::ranges::is_permutation(a.groups, b.groups);
}

void require_refused(const AuthResult& result) {
  if (result.status.ok()) fail("the plugin accepted it as " + show(result.principal) + "; it must refuse it");
}

void require_accepted(const AuthResult& result) {
  if (!result.status.ok()) fail("the plugin refused it with " + describe(result.status));
  const auto now = std::chrono::system_clock::to_time_t(std::chrono::system_clock::now());
  require(result.expires_unix_s == 0 || result.expires_unix_s >= static_cast<uint64_t>(now),
          "expires_unix_s is in the past, so the host refuses the token; it counts seconds since 1970");
  // Such a number counts milliseconds or less, unless it is meant as "never".
  require(
      result.expires_unix_s < 1'000'000'000'000 || result.expires_unix_s >= INT64_MAX,
      "expires_unix_s is 30,000 years away, so the host would never ask again; it counts seconds since 1970");
}

std::string secret(const Target& target, const std::string& name) {
  const std::string path = setting(target, name + "-file");
  if (path.empty()) return setting(target, name);
  std::string line;
  std::ifstream file(path);
  if (!std::getline(file, line)) fail("cannot read --" + name + "-file " + path);
  if (line.starts_with("\xef\xbb\xbf")) line.erase(0, 3);
  if (line.ends_with('\r')) line.pop_back();
  return line;
}

void add_credentials_as_secrets(const Target& target) {
  add_random_secret(kWrongPassword, kCredential);
  add_random_secret(kUnknownToken, kCredential);
  add_private_keys(target.options);
  for (const std::string name : {"password", "token"}) {
    const std::string text = secret(target, name);
    if (is_recognizable(text) && setting(target, "user").find(text) == std::string::npos)
      add_secret(text, kCredential);
    else if (!text.empty())
      note_unchecked("leaks of the valid " + name +
                     ": give one of 12 bytes or more that is not in the user's name");
  }
}

const Principal& sample_principal(bool external) {
  static const Principal kExternal{"check \"user\"", true, {"readers", "a b,c"}, 7},
      kLocal{"ann", false, {}, 7};
  return external ? kExternal : kLocal;
}

std::string valid_token(const Target& target, const Instance& instance) {
  std::string token = secret(target, "token");
  auto* issuer = instance.find<TokenIssuer>();
  step("issue_token()");
  for (const bool external : {true, false})
    if (token.empty() && issuer != nullptr) token = issue(issuer, sample_principal(external)).text;
  return token;
}

}  // namespace quorate::check::auth
