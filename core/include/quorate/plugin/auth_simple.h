// An optional base for auth plugins that verify tokens. It is compiled into the plugin, and nothing of it
// crosses the boundary. A plugin implements SimpleVerifier::verify(), and is exported like this:
//
//   QUORATE_SIMPLE_VERIFIER("mine", "1.0.0", MyVerifier);
//
// The base completes each request exactly once, and turns exceptions into errors. It has the host cache
// verdicts, and end the open streams of a token that is no longer accepted. After SIGHUP it replaces the
// verifier with a new one. It starts no thread.
#pragma once

#include <algorithm>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/plugin/auth_lifecycle.h"
#include "quorate/plugin/auth_revocation.h"
#include "quorate/plugin/options.h"

namespace quorate::plugin {

// The constructor must do no I/O, because an object is also made just to check options.
class SimpleVerifier {
 public:
  struct User {
    std::string name;
    // The user gets these roles of the cluster, even `root`. So map a backend's groups to roles, and do not
    // pass them on. A user without a role is refused.
    std::vector<std::string> roles;
    // The token is refused from this time on, in seconds since 1970.
    uint64_t expires_unix_s = UINT64_MAX;
    // The host accepts the token for up to this long without asking again. Less than 2 counts as 2.
    uint32_t cache_seconds = 10;
  };

  virtual ~SimpleVerifier() = default;

  // [thread-safe] Fills in `user` and returns ok, or returns one of these codes:
  //   kNotFound  The token is not one of this plugin's, so the next plugin is asked.
  //   kInvalid   The token is this plugin's, but it is wrong. The client is refused.
  //   others     The backend cannot decide now. The client is refused, and may try again.
  // It runs on up to four of the host's worker threads at once, and may block, but the request fails after
  // 5 s. The token is a client's input, and may hold any bytes. The text of an error or of an exception is
  // logged, and may be sent to the client, so it must hold no token or key.
  virtual Status verify(std::string_view token, User* user) const = 0;

  // Optional. Binds options to members, which are set before load().
  virtual void options(OptionTable& /*table*/) {}

  // Optional. Reads files and reports missing options. It is called once before verify(), also by
  // --check-config, and may block. An error ends the start. `files` outlives the verifier.
  // After SIGHUP, a new object is loaded while the old one still verifies. If that fails, the old one stays.
  // Otherwise it is destroyed after its last verify(), on any thread.
  virtual Status load(Files* /*files*/) { return {}; }
};

// The rest of this file is the implementation, which a plugin must not name.
namespace internal {

template <typename Type>
class VerifierRoot final : public Counted<Object>, public AuthSetup, public AuthReload, public TokenVerifier {
 public:
  VerifierRoot(HostServices* host, View<Option> options)
      : host_(host), files_(service<Files>(host)), clock_(service<Clock>(host)) {
    for (const auto& [key, value] : options)
      options_.emplace_back(std::string(key.chars(), key.size), std::string(value.chars(), value.size));
  }

  void* query(const char* id) noexcept override {
    if (std::string_view(id) == AuthSetup::kId) return static_cast<AuthSetup*>(this);
    if (std::string_view(id) == AuthReload::kId) return static_cast<AuthReload*>(this);
    return std::string_view(id) == TokenVerifier::kId ? static_cast<TokenVerifier*>(this) : nullptr;
  }

  Status load() noexcept override {
    return guarded([&] { return current()->load(files_); });
  }

  Status reload() noexcept override {
    return guarded([&] {
      std::shared_ptr<SimpleVerifier> next = std::make_shared<Type>();
      Status status = configure(next.get());
      if (status.ok()) status = next->load(files_);
      const std::lock_guard lock(mutex_);
      if (status.ok()) verifier_.swap(next);
      return status;
    });
  }

  void verify_token(ByteView token, Completion* completion) noexcept override {
    if (VerdictOptions* verdict = verdict_options(completion)) {
      verdict->remember_refusal();
      verdict->set_recheck();
    }
    const Status status = guarded([&] {
      SimpleVerifier::User user;
      const Status verified = current()->verify({token.chars(), token.size}, &user);
      return verified.ok() ? accept(user, completion) : verified;
    });
    if (!status.ok()) completion->reject(status);
  }

  static Status check(View<Option> options) noexcept {
    return guarded([&] {
      const VerifierRoot root(nullptr, options);
      return root.configure(root.verifier_.get());
    });
  }

  static Status create(HostServices* host, View<Option> options, Object** out) noexcept {
    return guarded([&] {
      auto root = make<VerifierRoot>(host, options);
      if (root->files_ == nullptr || root->clock_ == nullptr)
        return Status(Code::kUnsupported, "the host offers no files or clock");
      if (Status s = root->configure(root->verifier_.get()); !s.ok()) return s;
      *out = root.detach();
      return Status();
    });
  }

 private:
  Status configure(SimpleVerifier* verifier) const {
    std::vector<Option> options;
    options.reserve(options_.size());
    for (const auto& [key, value] : options_)
      options.push_back({{key.data(), key.size()}, {value.data(), value.size()}});
    OptionTable table;
    verifier->options(table);
    return table.apply({options.data(), options.size()}, host_);
  }

  std::shared_ptr<SimpleVerifier> current() {
    const std::lock_guard lock(mutex_);
    return verifier_;
  }

  // It has completed the request if and only if it returns ok.
  Status accept(const SimpleVerifier::User& user, Completion* completion) const {
    // The host compares whole seconds, so a verdict of one second could expire on its way there.
    constexpr uint32_t kMinCacheSeconds = 2;
    const uint64_t now = clock_->unix_ns() / 1'000'000'000;
    if (user.expires_unix_s <= now) return {Code::kInvalid, "the token has expired"};
    if (user.roles.empty()) return {Code::kInvalid, "the token's user has no role"};
    std::vector<ByteView> roles;
    roles.reserve(user.roles.size());
    for (const std::string& role : user.roles) roles.emplace_back(role.data(), role.size());
    PrincipalInfo principal;
    principal.name = {user.name.data(), user.name.size()};
    principal.groups = {roles.data(), roles.size()};
    principal.expires_unix_s =
        std::min(user.expires_unix_s, now + std::max(user.cache_seconds, kMinCacheSeconds));
    completion->accept(principal);
    return {};
  }

  HostServices* const host_;
  Files* const files_;
  Clock* const clock_;
  std::vector<std::pair<std::string, std::string>> options_;
  std::mutex mutex_;  // Guards verifier_.
  std::shared_ptr<SimpleVerifier> verifier_ = std::make_shared<Type>();
};

}  // namespace internal
}  // namespace quorate::plugin

// Exports TYPE, a SimpleVerifier with a default constructor, as the plugin auth-NAME. Use it once, outside
// any namespace.
#define QUORATE_SIMPLE_VERIFIER(NAME, VERSION, TYPE)                                               \
  QUORATE_PLUGIN(kAuth, NAME, VERSION, 0, ::quorate::plugin::internal::VerifierRoot<TYPE>::create, \
                 ::quorate::plugin::internal::VerifierRoot<TYPE>::check, ::quorate::plugin::kNeedsAbi11)
