// An AuthBackend on virtual time, with a hash that is cheap and plugins that tests set up.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "quorate/auth.h"
#include "quorate/runtime.h"

namespace quorate::test {

class FakeAuth final : public AuthBackend {
 public:
  explicit FakeAuth(Executor* executor) : executor_(executor) {}

  std::optional<Principal> connections_are;    // what identify() returns
  std::map<std::string, Principal> passwords;  // external users, by "name:password"
  std::map<std::string, Principal> tokens;
  std::function<bool(std::string_view method, std::span<const KeyAccess>)> denies;
  std::function<void(const CallerDetails&, std::string_view method)> sees_caller;  // if `denies` is set
  bool keeps_records = false;
  bool keeps_reads = true, keeps_results = false;
  std::vector<std::string> records;
  uint64_t delay_ns = 1'000'000;  // of each result
  uint64_t checks = 0;            // of passwords against hashes
  uint64_t verifications = 0, verdict_seconds = 1, policy = 0;
  plugin::Code refusal = plugin::Code::kInvalid;  // of an unknown token or user, and of `denies`

  void hash_password(std::string_view password, TextDone done) override {
    later([done = std::move(done), hash = digest(password) + std::to_string(++salt_)]() mutable {
      done({}, hash);
    });
  }
  void check_password(std::string_view password, std::string_view hash,
                      UniqueFunction<void(const plugin::Status&)> done) override {
    ++checks;
    later([done = std::move(done), ok = hash.starts_with(digest(password))]() mutable {
      done(plugin::Status(ok ? plugin::Code::kOk : plugin::Code::kInvalid));
    });
  }
  plugin::Status identify(const plugin::ConnectionInfo&, Principal* out) override {
    if (!connections_are) return plugin::Status(plugin::Code::kNotFound);
    *out = *connections_are;
    return {};
  }
  bool verifies_passwords() const override { return !passwords.empty(); }
  void verify_password(std::string_view name, std::string_view password, PrincipalDone done) override {
    look_up(passwords, std::string(name).append(":").append(password), std::move(done));
  }
  bool verifies_tokens() const override { return !tokens.empty(); }
  void verify_token(std::string_view token, PrincipalDone done) override {
    ++verifications;
    if (const auto at = tokens.find(std::string(token)); at != tokens.end())
      at->second.expires_unix_s = executor_->clock().unix_ns() / 1'000'000'000 + verdict_seconds;
    look_up(tokens, std::string(token), std::move(done));
  }
  bool authorizes() const override { return static_cast<bool>(denies); }
  plugin::Status authorize(const Principal&, const CallerDetails& caller, std::string_view method,
                           std::span<const KeyAccess> keys) override {
    if (sees_caller) sees_caller(caller, method);
    return plugin::Status(denies && denies(method, keys) ? refusal : plugin::Code::kOk);
  }
  uint64_t policy_version() override { return policy; }
  bool audits() const override { return keeps_records; }
  bool audits_reads() const override { return keeps_reads; }
  bool audits_results() const override { return keeps_results; }
  void audit(std::string_view record) override { records.emplace_back(record); }

 private:
  static std::string digest(std::string_view password) {
    return std::to_string(std::hash<std::string_view>()(password)).append("$");
  }
  void later(Task task) { executor_->at(executor_->clock().monotonic_ns() + delay_ns, std::move(task)); }
  void look_up(const std::map<std::string, Principal>& known, const std::string& key, PrincipalDone done) {
    const auto at = known.find(key);
    later([done = std::move(done), code = refusal,
           found = at == known.end() ? std::nullopt : std::optional(at->second)]() mutable {
      done(plugin::Status(found ? plugin::Code::kOk : code), found.value_or(Principal()));
    });
  }

  Executor* const executor_;
  uint64_t salt_ = 0;
};

}  // namespace quorate::test
