// The auth suite's checks of PasswordVerifier, TokenVerifier and TokenIssuer.
#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <fstream>
#include <mutex>
#include <optional>
#include <thread>

#include "host/auth/answer.h"
#include "tools/check/auth/instance.h"

namespace quorate::check::auth {
namespace {

using host::AuthAnswer;
using plugin::ByteView;
using plugin::Code;
using plugin::PasswordVerifier;
using plugin::Status;
using plugin::TokenIssuer;
using plugin::TokenVerifier;
using Clock = std::chrono::steady_clock;

constexpr std::chrono::seconds kAnswerTimeout(5);  // the host's
constexpr char kUnknownUser[] = "quorate-check-nobody";
constexpr char kWrongPassword[] = "Wrong-7f3a91c4e2";
constexpr char kUnknownToken[] = "Zq4m8Xc1Vb7Nf0Lk2Jh5Gd9Sa3Pw6Ty8";

// ---- One request and its answer

// Shared by the check and the completion, which the plugin may keep for as long as it likes.
class Outcome {
 public:
  void answer(AuthAnswer answer, std::string fault) {
    const std::lock_guard lock(mutex_);
    if (answer_) return;  // the first one counts
    answer_ = std::move(answer);
    fault_ = std::move(fault);
    if (fault_.empty() && Clock::now() > deadline_) fault_ = "answered after more than 5 s";
    answered_.notify_all();
  }

  // Fails the check if the plugin has broken a rule of Completion.
  AuthAnswer wait() {
    std::unique_lock lock(mutex_);
    if (!answered_.wait_until(lock, deadline_, [this] { return answer_.has_value(); }))
      fail("the plugin never completed the request: no answer within 5 s");
    if (!fault_.empty()) fail("the plugin " + fault_);
    return *answer_;
  }

 private:
  const Clock::time_point deadline_ = Clock::now() + kAnswerTimeout;
  std::mutex mutex_;
  std::condition_variable answered_;
  std::optional<AuthAnswer> answer_;
  std::string fault_;
};

template <typename Interface>
class Recorder : public plugin::Counted<Interface> {
 public:
  explicit Recorder(std::shared_ptr<Outcome> outcome) : outcome_(std::move(outcome)) {}
  ~Recorder() override {
    outcome_->answer({}, "never completed the request: it released it without an answer");
  }
  void reject(const Status& why) noexcept final {
    outcome_->answer(AuthAnswer::of(why), why.ok() ? "rejected with the status ok" : "");
  }

 protected:
  // `answer` has an error if the host would refuse it.
  void record(const AuthAnswer& answer) { outcome_->answer(answer, answer.status.text()); }

 private:
  const std::shared_ptr<Outcome> outcome_;
};

struct PrincipalRecorder final : Recorder<plugin::Completion> {
  using Recorder::Recorder;
  void accept(const plugin::PrincipalInfo& info) noexcept override { record(AuthAnswer::of_principal(info)); }
};

struct TokenRecorder final : Recorder<plugin::TokenCompletion> {
  using Recorder::Recorder;
  void issue(ByteView token) noexcept override { record(AuthAnswer::of_token(token)); }
};

// An argument that is overwritten after the call, which exposes a plugin that keeps the view.
class Borrowed {
 public:
  explicit Borrowed(std::string text) : text_(std::move(text)) {}
  ByteView view() const { return bytes_of(text_); }
  void end() { std::fill(text_.begin(), text_.end(), '#'); }

 private:
  std::string text_;
};

void require_secret_kept(const AuthAnswer& answer, const std::string& secret) {
  constexpr size_t kMinSize = 12;  // a shorter one, such as "password", may be a word of the text
  require(
      secret.size() < kMinSize || std::string_view(answer.status.text()).find(secret) == std::string::npos,
      "the error's text contains the password or token; it reaches the log");
}

AuthAnswer log_in(PasswordVerifier* verifier, const std::string& name, const std::string& password) {
  const auto outcome = std::make_shared<Outcome>();
  Borrowed lent_name(name), lent_password(password);
  verifier->verify_password(lent_name.view(), lent_password.view(),
                            plugin::make<PrincipalRecorder>(outcome).get());
  lent_name.end();
  lent_password.end();
  AuthAnswer answer = outcome->wait();
  require_secret_kept(answer, password);
  require(!answer.status.ok() || answer.principal.external,
          "the plugin answered a login with a user of the cluster; the principal must be external");
  return answer;
}

AuthAnswer verify(TokenVerifier* verifier, const std::string& token) {
  const auto outcome = std::make_shared<Outcome>();
  Borrowed lent(token);
  verifier->verify_token(lent.view(), plugin::make<PrincipalRecorder>(outcome).get());
  lent.end();
  AuthAnswer answer = outcome->wait();
  require_secret_kept(answer, token);
  return answer;
}

AuthAnswer issue(TokenIssuer* issuer, const Principal& principal) {
  std::vector<ByteView> groups;
  groups.reserve(principal.groups.size());
  for (const std::string& group : principal.groups) groups.push_back(bytes_of(group));
  plugin::PrincipalInfo info;
  info.name = bytes_of(principal.name);
  info.external = principal.external ? 1 : 0;
  info.groups = {groups.data(), groups.size()};
  info.auth_revision = principal.auth_revision;
  const auto outcome = std::make_shared<Outcome>();
  issuer->issue_token(info, plugin::make<TokenRecorder>(outcome).get());
  return outcome->wait();
}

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

void require_refused(const AuthAnswer& answer) {
  if (answer.status.ok()) fail("the plugin accepted it as " + show(answer.principal) + "; it must refuse it");
}

// A plugin whose backend is down refuses everything, which proves nothing.
void require_decided(const AuthAnswer& answer) {
  require_refused(answer);
  if (answer.status.code() != Code::kInvalid && answer.status.code() != Code::kNotFound)
    skip("the plugin could not decide: " + describe(answer.status));
}

void require_accepted(const AuthAnswer& answer) {
  if (!answer.status.ok()) fail("the plugin refused it with " + describe(answer.status));
  const auto now = std::chrono::system_clock::to_time_t(std::chrono::system_clock::now());
  require(answer.expires_unix_s == 0 || answer.expires_unix_s >= static_cast<uint64_t>(now),
          "expires_unix_s is in the past, so the host refuses the token; it counts seconds since 1970");
}

// --NAME, or the first line of --NAME-file, which keeps a secret out of the process list.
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

std::string with_other_byte(std::string text, size_t at) {
  text[at] = text[at] == '7' ? '2' : '7';
  return text;
}

// ---- Passwords

void check_logins_complete(const Target& target) {
  const Instance instance(target);
  auto* verifier = instance.need<PasswordVerifier>();
  for (const std::string& name : {std::string(kUnknownUser), std::string(), std::string("a\0b", 3),
                                  std::string("\xff\xfe\n"), std::string(100'000, 'n')}) {
    step("a login as " + quote(name));
    log_in(verifier, name, kWrongPassword);
  }
  step("a login with a password of 100,000 bytes");
  log_in(verifier, kUnknownUser, std::string(100'000, 'p'));
}

void check_valid_login(const Target& target) {
  const Instance instance(target);
  auto* verifier = instance.need<PasswordVerifier>();
  const std::string user = setting(target, "user"), password = secret(target, "password");
  if (user.empty() || password.empty()) skip("give --user and --password");
  step("a login with --user and --password");
  const AuthAnswer first = log_in(verifier, user, password);
  require_accepted(first);
  step("the same login again");
  const AuthAnswer second = log_in(verifier, user, password);
  require_accepted(second);
  require(is_same(first.principal, second.principal),
          "it gave " + show(second.principal) + " after " + show(first.principal));
}

void check_unknown_users(const Target& target) {
  const Instance instance(target);
  auto* verifier = instance.need<PasswordVerifier>();
  const std::string given = secret(target, "password"), password = given.empty() ? kWrongPassword : given;
  step("a login as an unknown user");
  require_decided(log_in(verifier, kUnknownUser, password));
  // Names that match other users where a query is built without escaping.
  for (const char* name : {"", "*", "%", "*)(objectClass=*", "' OR '1'='1"}) {
    step("a login as " + quote(name));
    require_refused(log_in(verifier, name, password));
  }
}

void check_wrong_passwords(const Target& target) {
  const Instance instance(target);
  auto* verifier = instance.need<PasswordVerifier>();
  const std::string user = setting(target, "user"), password = secret(target, "password");
  if (user.empty() || password.empty()) skip("give --user and --password");
  const std::pair<const char*, std::string> kCases[] = {
      {"another password", kWrongPassword},
      {"the password without its last byte", password.substr(0, password.size() - 1)},
      {"the password and one more byte", password + "x"},
      {"the password, a NUL and one more byte", password + std::string("\0x", 2)},
      {"a NUL for the password", std::string(1, '\0')}};
  for (const auto& [what, wrong] : kCases) {
    if (wrong.empty()) continue;  // the host never passes one
    // This fills the plugin's cache, if it has one, and resets the count that would lock the account.
    step("a login with --user and --password");
    require_accepted(log_in(verifier, user, password));
    step(std::string("a login as --user with ") + what);
    require_refused(log_in(verifier, user, wrong));
  }
}

// ---- Tokens

const Principal& sample_principal(bool external) {
  static const Principal kExternal{"check \"user\"", true, {"readers", "a b,c"}, 7},
      kLocal{"ann", false, {}, 7};
  return external ? kExternal : kLocal;
}

// --token, or else one from the plugin's issuer. Empty: there is none.
std::string valid_token(const Target& target, const Instance& instance) {
  std::string token = secret(target, "token");
  auto* issuer = instance.find<TokenIssuer>();
  step("issue_token()");
  for (const bool external : {true, false})
    if (token.empty() && issuer != nullptr) token = issue(issuer, sample_principal(external)).text;
  return token;
}

void check_unknown_tokens(const Target& target) {
  const Instance instance(target);
  auto* verifier = instance.need<TokenVerifier>();
  step("verifying a token that nobody issued");
  require_decided(verify(verifier, kUnknownToken));
  // The last is a JWT for root with "alg":"none".
  for (const std::string& token :
       {std::string("x"), std::string("root"), std::string(".."), std::string("\0\xff\n", 3),
        std::string(plugin::kMaxTokenBytes, 'A'),
        std::string(
            "eyJhbGciOiJub25lIn0.eyJ1c2VybmFtZSI6InJvb3QiLCJyZXZpc2lvbiI6MSwiZXhwIjo0MTAyNDQ0ODAwfQ.")}) {
    step("verifying the token " + quote(token));
    require_refused(verify(verifier, token));
  }
}

void check_valid_token(const Target& target) {
  const Instance instance(target);
  auto* verifier = instance.need<TokenVerifier>();
  const std::string token = valid_token(target, instance);
  if (token.empty()) skip("give --token");
  step("verifying the valid token");
  require_accepted(verify(verifier, token));
  const size_t size = token.size();
  // Not the last byte: in base64, some of its bits may mean nothing.
  const std::pair<const char*, std::string> kCases[] = {
      {"another first byte", with_other_byte(token, 0)},
      {"another byte in its middle", with_other_byte(token, size / 2)},
      {"another byte near its end", with_other_byte(token, size - std::min<size_t>(size, 5))},
      {"its second half missing", token.substr(0, size / 2)},
      {"four more bytes", token + "AAAA"}};
  for (const auto& [what, altered] : kCases) {
    step(std::string("verifying the valid token with ") + what);
    if (!altered.empty()) require_refused(verify(verifier, altered));
  }
}

void check_issuer(const Target& target) {
  const Instance instance(target);
  auto* issuer = instance.need<TokenIssuer>();
  const Instance other_member(target);
  auto* verifier = other_member.find<TokenVerifier>();
  bool has_issued = false;
  Status declined;
  for (const bool external : {true, false}) {
    const Principal& principal = sample_principal(external);
    step("issuing a token for " + show(principal));
    const AuthAnswer token = issue(issuer, principal);
    if (!token.status.ok()) {
      declined = token.status;
      continue;
    }
    has_issued = true;
    if (verifier == nullptr) continue;
    step("verifying the token of " + show(principal) + " at a second instance of the plugin");
    const AuthAnswer answer = verify(verifier, token.text);
    require_accepted(answer);
    require(is_same(answer.principal, principal), "the token turned into " + show(answer.principal));
    require(answer.principal.auth_revision == 0 || answer.principal.auth_revision == principal.auth_revision,
            "the token came back with another auth_revision");
  }
  if (!has_issued) skip("the plugin issued no token: " + describe(declined));
  if (verifier == nullptr) skip("its tokens are well-formed, but the plugin offers no verifier for them");
}

// ---- Threads

void check_concurrency(const Target& target) {
  const Instance instance(target);
  auto* passwords = instance.find<PasswordVerifier>();
  auto* tokens = instance.find<TokenVerifier>();
  if (passwords == nullptr && tokens == nullptr) skip("the plugin offers no verifier");
  const std::string user = setting(target, "user"), password = secret(target, "password");
  const std::string token = valid_token(target, instance);
  const auto work = [&] {
    for (int round = 0; round < (target.thorough ? 500 : 8); ++round) {
      step("valid and invalid requests on four threads");
      if (passwords != nullptr && !user.empty() && !password.empty())
        require_accepted(log_in(passwords, user, password));
      if (passwords != nullptr) require_refused(log_in(passwords, kUnknownUser, kWrongPassword));
      if (tokens != nullptr && !token.empty()) require_accepted(verify(tokens, token));
      if (tokens != nullptr) require_refused(verify(tokens, kUnknownToken));
    }
  };
  const std::jthread threads[] = {std::jthread(work), std::jthread(work), std::jthread(work),
                                  std::jthread(work)};
}

}  // namespace

void add_credential_checks(Suite* suite) {
  suite->checks.insert(
      suite->checks.end(),
      {{"logins-complete", "every login is answered within 5 s", check_logins_complete},
       {"valid-login", "the right password logs in as an external user", check_valid_login},
       {"unknown-users", "an unknown user is refused", check_unknown_users},
       {"wrong-passwords", "a wrong password is refused, also after a valid login", check_wrong_passwords},
       {"unknown-tokens", "a token that nobody issued is refused within 5 s", check_unknown_tokens},
       {"issuer", "another member turns an issued token into the same principal", check_issuer},
       {"valid-token", "a valid token is accepted, and an altered one is refused", check_valid_token},
       {"concurrency", "requests on four threads each get their own answer", check_concurrency}});
  suite->settings.insert(suite->settings.end(),
                         {{"user", "a test account; the checks also try wrong passwords for it"},
                          {"password", "its password"},
                          {"password-file", "a file whose first line is the password"},
                          {"token", "a valid token; default: one that the plugin issues"},
                          {"token-file", "a file whose first line is the token"}});
}

}  // namespace quorate::check::auth
