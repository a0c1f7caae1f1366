// The auth suite's checks of PasswordVerifier, TokenVerifier and TokenIssuer.
#include <algorithm>
#include <chrono>
#include <future>
#include <random>
#include <thread>

#include "quorate/plugin/auth_login.h"
#include "tools/check/auth/near_misses.h"
#include "tools/check/auth/requests.h"
#include "tools/check/usage.h"

namespace quorate::check::auth {
namespace {

using plugin::Code;
using plugin::PasswordVerifier;
using plugin::Status;
using plugin::TokenIssuer;
using plugin::TokenVerifier;

// A plugin whose backend is down refuses everything, which proves nothing.
void require_decided(const AuthResult& result) {
  require_refused(result);
  if (result.status.code() != Code::kInvalid && result.status.code() != Code::kNotFound)
    skip("the plugin could not decide: " + describe(result.status));
}

// For the first request with valid credentials. It is right to fail it while the service is down.
void require_served(const AuthResult& result) {
  if (result.status.code() == Code::kRetryable || result.status.code() == Code::kIo)
    refuse("the plugin cannot verify valid credentials: " + describe(result.status) +
           "; start its service, or check the outage with --outage");
  require_accepted(result);
}

// ---- Passwords

void check_logins_complete(const Target& target) {
  const Instance instance(target);
  auto* verifier = instance.need<PasswordVerifier>();
  for (const std::string& name :
       {std::string(kUnknownUser), std::string(), std::string("a\0b", 3), std::string("\xff\xfe\n"),
        std::string("a\"\\"), std::string(100'000, 'n')}) {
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
  const AuthResult first = log_in(verifier, user, password);
  require_served(first);
  step("the same login again");
  const AuthResult second = log_in(verifier, user, password);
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
  auto* reserver = instance.find<plugin::ReservedLogins>();
  if (reserver == nullptr) return;
  for (const plugin::ByteView name :
       no_block("reserved_logins()", [&] { return reserver->reserved_logins(); }))
    require(name.size != 0, "reserved_logins() has an empty name");
}

void check_wrong_passwords(const Target& target) {
  const Instance instance(target);
  auto* verifier = instance.need<PasswordVerifier>();
  const std::string user = setting(target, "user"), password = secret(target, "password");
  if (user.empty() || password.empty()) skip("give --user and --password");
  std::mt19937_64 random(target.seed);
  step("a login with --user and --password");
  const AuthResult right = log_in(verifier, user, password);
  require_served(right);
  // A valid login after each wrong one resets the count that would lock the account.
  const auto attempt = [&](const std::string& what, const std::string& name, const std::string& wrong) {
    step("a login " + what);
    const AuthResult result = log_in(verifier, name, wrong);
    // Another name may be that of another account with the same password.
    if (name == user || (result.status.ok() && is_same(result.principal, right.principal)))
      require_refused(result);
    step("the valid login after one " + what);
    require_accepted(log_in(verifier, user, password));
    return result.status.code();
  };
  attempt("as --user with another password", user, kWrongPassword);
  for (const NearMiss& miss : near_passwords(password, target.thorough ? 200 : 2, random))
    attempt("as --user with the password " + miss.what, user, miss.text);
  attempt("as --user with a NUL and one more byte in the name", user + std::string("\0x", 2), password);
  if (password.size() > 1)
    attempt("whose name has the password's first byte", user + password[0], password.substr(1));
  const Code last = attempt("as --user with a typing error", user, with_typing_error(password));
  require(last != Code::kNotFound,
          "a wrong password of a known user must be invalid; after not_found, the host asks the next plugin");
}

// ---- Tokens

void check_unknown_tokens(const Target& target) {
  const Instance instance(target);
  auto* verifier = instance.need<TokenVerifier>();
  step("verifying a token that nobody issued");
  const AuthResult unknown = verify(verifier, kUnknownToken);
  require_decided(unknown);
  require_code(unknown.status, Code::kNotFound, "verify_token() of another plugin's token");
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
  require_served(verify(verifier, token));
  std::mt19937_64 random(target.seed);
  std::vector<NearMiss> misses = near_tokens(token, target.thorough ? 2000 : 40, random);
  if (auto* issuer = instance.find<TokenIssuer>()) {
    const AuthResult other = issue(issuer, {"root", false, {}, 7});
    if (other.status.ok()) add_splices(token, other.text, &misses);
  }
  for (const NearMiss& miss : misses) {
    step("verifying the valid token " + miss.what);
    require_refused(verify(verifier, miss.text));
  }
  step("verifying the valid token after the altered ones");
  require_accepted(verify(verifier, token));
}

// With the bytes that formats use as separators, and numbers that need more than 32 bits.
Principal random_principal(std::mt19937_64& random) {
  const auto text = [&](size_t max_size) {
    const std::string_view pieces[] = {"a", "root", ".",  ",",  ":", "|",        "=",
                                       " ", "\n",   "\"", "\\", "%", "\xc3\xa9", {"\0", 1}};
    std::string out;
    for (size_t size = 1 + random() % max_size; out.size() < size;)
      out += pieces[random() % std::size(pieces)];
    return out;
  };
  Principal principal{text(random() % 8 == 0 ? plugin::kMaxNameBytes - 4 : 12),
                      random() % 3 != 0,
                      {},
                      1 + random() % (uint64_t{1} << 40)};
  const uint64_t groups = !principal.external ? 0 : random() % 8 == 0 ? plugin::kMaxGroups : random() % 5;
  for (uint64_t i = 0; i < groups; ++i)
    principal.groups.push_back(std::to_string(i) + text(groups > 5 ? 1 : 24));
  principal.password_id = principal.external ? 0 : 1 + random() % ((uint64_t{1} << 48) - 1);
  principal.needs_recheck = principal.external && principal.auth_revision % 2 == 0;
  principal.expires_watches = principal.external && !principal.needs_recheck;
  return principal;
}

void check_issuer(const Target& target) {
  const Instance instance(target);
  auto* issuer = instance.need<TokenIssuer>();
  const Instance other_member(target);
  auto* verifier = other_member.find<TokenVerifier>();
  bool has_issued = false;
  Status declined;
  std::mt19937_64 random(target.seed);
  std::vector<Principal> principals = {sample_principal(true), sample_principal(false)};
  while (principals.size() < (target.thorough ? 2000 : 40)) principals.push_back(random_principal(random));
  // Tokens of all sizes around kMaxTokenBytes. The plugin must decline those above it.
  for (Principal large = sample_principal(true); large.groups.size() < 20;) {
    large.groups.push_back(std::to_string(large.groups.size()).append(plugin::kMaxNameBytes - 2, 'g'));
    principals.push_back(large);
  }
  const char* lacking = nullptr;
  for (const Principal& principal : principals) {
    step("issuing a token for " + show(principal));
    const AuthResult token = issue(issuer, principal);
    if (!token.status.ok()) {
      declined = token.status;
      continue;
    }
    has_issued = true;
    if (verifier == nullptr) continue;
    step("verifying the token of " + show(principal) + " at a second instance of the plugin");
    const AuthResult result = verify(verifier, token.text);
    require_accepted(result);
    require(is_same(result.principal, principal), "the token turned into " + show(result.principal));
    require(result.principal.auth_revision == 0 || result.principal.auth_revision == principal.auth_revision,
            "the token came back with another auth_revision");
    require(result.principal.password_id == 0 || result.principal.password_id == principal.password_id,
            "set_password_id() was given another number than password_id() had returned");
    require(!token.principal.needs_recheck || result.principal.needs_recheck,
            "needs_recheck() was true for the issuer, but the verifier did not call set_recheck()");
    require(!token.principal.expires_watches || result.principal.expires_watches,
            "expires_watches() was true for the issuer, but the verifier did not call set_expires_watches()");
    if (principal.password_id != 0 && result.principal.password_id == 0)
      lacking = "the number of PasswordBinding";
    if (!principal.external && result.principal.auth_revision == 0) lacking = "auth_revision";
  }
  if (!has_issued) skip("the plugin issued no token: " + describe(declined));
  if (verifier == nullptr) skip("its tokens are well-formed, but the plugin offers no verifier for them");
  if (lacking != nullptr)
    skip(std::string("its tokens lack ") + lacking +
         ", so one may stay valid after a change of the password");
}

// ---- Threads, and a backend that fails

// The requests that the plugin and the settings allow. Each checks its result.
struct Requests {
  Requests(const Target& target, const Instance& instance)
      : passwords(instance.find<PasswordVerifier>()),
        tokens(instance.find<TokenVerifier>()),
        issuer(instance.find<TokenIssuer>()),
        user(setting(target, "user")),
        password(secret(target, "password")),
        token(tokens != nullptr ? valid_token(target, instance) : "") {
    if (passwords == nullptr && tokens == nullptr) skip_not_offered("the plugin offers no verifier");
    step("the valid credentials");
    if (has_login()) require_served(of_login = log_in(passwords, user, password));
    if (!token.empty()) require_served(of_token = verify(tokens, token));
  }
  bool has_login() const { return passwords != nullptr && !user.empty() && !password.empty(); }

  void right_login() const {
    if (has_login()) require_principal(log_in(passwords, user, password), of_login.principal);
  }
  void wrong_login() const {
    if (has_login()) require_refused(log_in(passwords, user, with_typing_error(password)));
  }
  void unknown_login() const {
    if (passwords != nullptr) require_refused(log_in(passwords, kUnknownUser, kWrongPassword));
  }
  void right_token() const {
    if (!token.empty()) require_principal(verify(tokens, token), of_token.principal);
  }
  void wrong_token() const {
    if (tokens != nullptr)
      require_refused(verify(tokens, token.empty() ? kUnknownToken : with_typing_error(token)));
  }
  void new_token(uint64_t number) const {
    if (issuer == nullptr || tokens == nullptr) return;
    const Principal principal{"user" + std::to_string(number), false, {}, 7};
    if (const AuthResult issued = issue(issuer, principal); issued.status.ok())
      require_principal(verify(tokens, issued.text), principal);
  }
  static void require_principal(const AuthResult& result, const Principal& expected) {
    require_accepted(result);
    require(is_same(result.principal, expected),
            "it gave " + show(result.principal) + ", not " + show(expected));
  }

  PasswordVerifier* const passwords;
  TokenVerifier* const tokens;
  TokenIssuer* const issuer;
  const std::string user, password, token;
  AuthResult of_login, of_token;
};

// Runs each job on a thread of its own, again and again. A race needs many rounds, and a password hash makes
// them slow, so their number depends on the time.
void side_by_side(const Target& target, const std::string& what,
                  const std::vector<std::function<void(uint64_t)>>& jobs) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::milliseconds(target.thorough ? 5000 : 30);
  std::vector<std::jthread> threads;
  threads.reserve(jobs.size());
  for (const auto& job : jobs) {
    threads.emplace_back([&] {
      for (uint64_t round = 0; round < 4 || std::chrono::steady_clock::now() < end; ++round) {
        if (round % 64 == 0) step(what + ", on four threads");
        job(round);
      }
    });
  }
}

void mix_requests(const Target& target, const Requests& requests) {
  // Only one thread has wrong passwords, and it logs in after each, so that the account is not locked.
  if (requests.passwords != nullptr)
    side_by_side(target, "right and wrong logins",
                 {[&](uint64_t) { requests.wrong_login(), requests.right_login(); },
                  [&](uint64_t) { requests.right_login(); }, [&](uint64_t) { requests.unknown_login(); },
                  [&](uint64_t) { requests.right_login(), requests.right_token(); }});
  if (requests.tokens != nullptr)
    side_by_side(target, "right and wrong tokens",
                 {[&](uint64_t) { requests.wrong_token(); }, [&](uint64_t) { requests.right_token(); },
                  [&](uint64_t round) { requests.new_token(2 * round), requests.right_token(); },
                  [&](uint64_t round) { requests.new_token(2 * round + 1), requests.wrong_token(); }});
}

void check_concurrency(const Target& target) {
  const Instance instance(target);
  const Requests requests(target, instance);
  mix_requests(target, requests);
  start_hesitating();
  mix_requests(target, requests);
  if (!requests.has_login() && requests.token.empty())
    skip("all requests were refused, so none could get another's answer; give valid credentials");
}

void check_unreadable_files(const Target& target) {
  const Instance instance(target);
  const Requests requests(target, instance);
  for (const Code code : {Code::kIo, Code::kNotFound}) {
    step(std::string("requests while the host's Files return ") + plugin::code_name(code));
    instance.fail_files(code);
    requests.wrong_login();
    requests.unknown_login();
    requests.wrong_token();
    for (const AuthResult& result :
         {requests.has_login() ? log_in(requests.passwords, requests.user, requests.password) : AuthResult(),
          requests.token.empty() ? AuthResult() : verify(requests.tokens, requests.token)}) {
      require(code != Code::kIo ||
                  (result.status.code() != Code::kInvalid && result.status.code() != Code::kNotFound),
              "valid credentials got " + describe(result.status) + "; that code says that they are at fault");
    }
    step("valid credentials when the Files work again");
    instance.fail_files(Code::kOk);
    requests.right_login();
    requests.right_token();
  }
  const int64_t descriptors = count_descriptors();
  for (int i = 0; i < 6; ++i) requests.unknown_login(), requests.wrong_token(), requests.right_token();
  require(count_descriptors() < descriptors + 6, "file descriptors leak: each request leaves one open");
  require(eventually([] { return count_held_completions() == 0; }, 5),
          "the plugin keeps its reference to a Completion that it has answered");
  if (!instance.has_met_failure())
    skip("requests leak nothing, but they read none of the host's Files, so no error could be injected");
  if (!requests.has_login() && requests.token.empty()) skip("give --user and --password, or --token");
}

// On another thread, because a verifier without a timeout may never return.
AuthResult within_the_hosts_limit(const std::function<AuthResult()>& request) {
  std::future<AuthResult> result = std::async(std::launch::async, request);
  require(result.wait_for(std::chrono::seconds(5)) == std::future_status::ready,
          "no answer within 5 s; give the calls of the service a timeout of 1 or 2 s");
  return result.get();
}

// False: the plugin has accepted `valid`, so it needs no service for it, or the service works.
bool fails_in_outage(const std::string& what, const std::string& valid,
                     const std::function<AuthResult(const std::string&)>& request) {
  step("the valid " + what + " during the outage");
  const auto begin = std::chrono::steady_clock::now();
  const Status status = within_the_hosts_limit([&] { return request(valid); }).status;
  require(status.code() != Code::kInvalid && status.code() != Code::kNotFound,
          "it got " + describe(status) + "; that code says that the " + what + " is at fault");
  if (!status.ok() && std::chrono::steady_clock::now() - begin < std::chrono::milliseconds(100))
    note_unchecked("timeouts, because the error came at once; freeze the service instead of stopping it");
  step("a wrong " + what + " during the outage");
  require_refused(within_the_hosts_limit([&] { return request(with_typing_error(valid)); }));
  return !status.ok();
}

void check_outage(const Target& target) {
  const Instance instance(target);
  auto* passwords = instance.find<PasswordVerifier>();
  auto* tokens = instance.find<TokenVerifier>();
  if (passwords == nullptr && tokens == nullptr) skip_not_offered("the plugin offers no verifier");
  if (setting(target, "outage").empty())
    skip("if the plugin asks a service, freeze that with SIGSTOP, and run this again with --outage");
  const std::string user = setting(target, "user"), password = secret(target, "password");
  const std::string token = tokens != nullptr ? secret(target, "token") : "";
  const bool has_login = passwords != nullptr && !user.empty() && !password.empty();
  if (!has_login && token.empty()) refuse("--outage needs --user and --password, or --token");
  const auto try_login = [&](const std::string& text) { return log_in(passwords, user, text); };
  const auto try_token = [&](const std::string& text) { return verify(tokens, text); };
  const bool has_login_failed = has_login && fails_in_outage("password", password, try_login);
  const bool has_token_failed = !token.empty() && fails_in_outage("token", token, try_token);
  if (!has_login_failed && !has_token_failed)
    refuse("the plugin accepts the valid credentials, so it has no outage; freeze its service first");
}

}  // namespace

Workloads credential_workloads(const Target& target, const Instance& instance) {
  auto* passwords = instance.find<PasswordVerifier>();
  auto* tokens = instance.find<TokenVerifier>();
  auto* issuer = instance.find<TokenIssuer>();
  const std::string user = setting(target, "user"), password = secret(target, "password");
  const std::string token = tokens != nullptr ? valid_token(target, instance) : "";
  const bool has_login = passwords != nullptr && !user.empty() && !password.empty();
  Workloads all;
  const auto add = [&](bool applies, const char* what, GrowthLimit limit,
                       std::function<void(uint64_t)> call) {
    if (applies) all.push_back({what, limit, std::move(call)});
  };
  add(has_login, "valid logins", kSameInput, [=](uint64_t) { log_in(passwords, user, password); });
  add(tokens != nullptr, "verifications of the same tokens", kSameInput, [=](uint64_t) {
    verify(tokens, kUnknownToken);
    if (!token.empty()) verify(tokens, token);
  });
  add(tokens != nullptr, "verifications of distinct wrong tokens", kDistinctInputs, [=](uint64_t number) {
    // Every second one begins like a valid one, so that the plugin takes it for its own.
    const std::string start =
        number % 2 == 0 ? "" : token.substr(0, token.size() - std::min<size_t>(token.size() / 2, 16));
    verify(tokens, start + distinct_text(number).substr(0, start.empty() ? 64 : 16));
  });
  // The valid login keeps the account from being locked.
  add(has_login, "logins with distinct wrong passwords", kDistinctInputs, [=](uint64_t number) {
    log_in(passwords, user, distinct_text(number));
    log_in(passwords, user, password);
  });
  if (has_login) all.back().may_lock_account = true;
  add(passwords != nullptr, "logins of distinct unknown users", kDistinctInputs,
      [=](uint64_t number) { log_in(passwords, distinct_name(number), kWrongPassword); });
  add(issuer != nullptr, "tokens issued for distinct users", kDistinctInputs, [=](uint64_t number) {
    const AuthResult issued = issue(issuer, {distinct_name(number), number % 2 == 0, {}, 7});
    if (issued.status.ok() && tokens != nullptr) verify(tokens, issued.text);
  });
  return all;
}

std::string credential_verdicts(const Target& target, const Instance& instance) {
  const auto verdict = [](const AuthResult& result) {
    return (result.status.ok() ? show(result.principal) : plugin::code_name(result.status.code())) + "; ";
  };
  std::string text;
  const std::string password = secret(target, "password");
  if (auto* verifier = instance.find<PasswordVerifier>(); verifier != nullptr && !password.empty())
    text += verdict(log_in(verifier, setting(target, "user"), password));
  auto* verifier = instance.find<TokenVerifier>();
  const std::string token = verifier != nullptr ? valid_token(target, instance) : "";
  return token.empty() ? text : text + verdict(verify(verifier, token));
}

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
       {"concurrency", "requests on four threads each get their own answer", check_concurrency},
       {"backend-errors", "an unreadable file lets nobody in, and requests leak nothing",
        check_unreadable_files},
       {"outage", "without the service, valid credentials get an error in time, with no secret in it",
        check_outage}});
  suite->settings.insert(suite->settings.end(),
                         {{"user", "a test account; the checks also try wrong passwords for it"},
                          {"password", "its password"},
                          {"password-file", "a file whose first line is the password"},
                          {"token", "a valid token; default: one that the plugin issues"},
                          {"token-file", "a file whose first line is the token"}});
}

}  // namespace quorate::check::auth
