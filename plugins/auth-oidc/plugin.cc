// auth-oidc: verifies the tokens of OpenID Connect providers, and maps their claims to roles. See README.md.
#include <algorithm>

#include "claims.h"
#include "key_cache.h"
#include "quorate/plugin/auth_login.h"
#include "quorate/plugin/auth_revocation.h"
#include "quorate/plugin/json_string.h"

namespace quorate::oidc {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Completion;
using plugin::Status;

// How long the host may accept a token without asking again, and so after its key was withdrawn.
constexpr uint64_t kCacheSeconds = 30;
constexpr std::string_view kLoginName = "oidc";

Status of_provider(const std::string& name, const Status& status) {
  return status.ok() ? status : Status(status.code(), "provider " + name + ": " + status.text());
}

struct Provider {
  Provider(ProviderOptions given, plugin::Files* files, plugin::Log* log)
      : options(std::move(given)), keys(&options, files, log) {}
  const ProviderOptions options;
  KeyCache keys;
};

// A token of a known issuer, on its way to a result.
struct Request {
  // not_found: only a key that `keys` lacks could verify the token.
  Status try_to_accept(const KeySet& keys) const {
    if (Status s = keys.verify(token); !s.ok()) return s;
    std::vector<ByteView> roles;
    roles.reserve(user.roles.size());
    for (const std::string& role : user.roles) roles.emplace_back(role.data(), role.size());
    plugin::PrincipalInfo principal;
    principal.name = {user.name.data(), user.name.size()};
    principal.groups = {roles.data(), roles.size()};
    principal.expires_unix_s = user.expires_unix_s;
    completion->accept(principal);
    return {};
  }

  void finish_after_fetch(const KeyCache::State& state) const noexcept {
    const Status status = plugin::guarded([&] {
      Status result = try_to_accept(*state.keys);
      if (result.code() == Code::kNotFound) {
        result =
            state.last_fetch.ok()
                ? Status(Code::kInvalid, result.text())
                : Status(Code::kRetryable, std::string("cannot fetch the keys: ") + state.last_fetch.text());
      }
      return of_provider(provider_name, result);
    });
    if (!status.ok()) completion->reject(status);
  }

  std::string provider_name;
  Token token;
  User user;
  plugin::Ref<Completion> completion;
};

// Logs why a login is refused. The host does that only for tokens, and limits the rate of failed logins.
class LoginCompletion final : public plugin::Counted<Completion> {
 public:
  LoginCompletion(Completion* host, plugin::Log* log)
      : host_(plugin::Ref<Completion>::share(host)), log_(log) {}
  void* query(const char* id) noexcept override { return host_->query(id); }
  void accept(const plugin::PrincipalInfo& info) noexcept override { host_->accept(info); }
  void reject(const Status& why) noexcept override {
    (void)plugin::guarded([&] {
      constexpr std::string_view kMessage = "refused a token that was given as a password";
      std::string fields = R"({"reason":)";
      plugin::append_json_string(why.text(), &fields);
      fields += '}';
      if (log_ != nullptr)
        log_->write(plugin::LogLevel::kWarn, {kMessage.data(), kMessage.size()},
                    {fields.data(), fields.size()});
      return Status();
    });
    host_->reject(why);
  }

 private:
  const plugin::Ref<Completion> host_;
  plugin::Log* const log_;
};

enum class Given { kAsToken, kAsPassword };

// A login cannot be verified again, so its streams end whenever its session token expires. By default, that
// spares those that carry no values.
void bind_streams(const ProviderOptions& options, Given given, Completion* completion) {
  if (options.rechecks_streams.value_or(given == Given::kAsToken)) {
    if (plugin::VerdictOptions* verdict = plugin::verdict_options(completion)) verdict->set_recheck();
  } else if (!options.rechecks_streams.has_value()) {
    if (plugin::WatchExpiry* expiry = plugin::watch_expiry(completion)) expiry->set_expires_watches();
  }
}

class OidcPlugin final : public plugin::Counted<plugin::Object>,
                         public plugin::AuthSetup,
                         public plugin::TokenVerifier,
                         public plugin::PasswordVerifier,
                         public plugin::ReservedLogins {
 public:
  OidcPlugin(const Options& options, plugin::Files* files, plugin::Clock* clock, plugin::Log* log)
      : clock_(clock), log_(log) {
    for (const auto& [name, provider] : options)
      by_issuer_.try_emplace(provider.issuer, provider, files, log);
  }

  void* query(const char* id) noexcept override {
    const std::string_view wanted = id;
    if (wanted == AuthSetup::kId) return static_cast<AuthSetup*>(this);
    if (wanted == TokenVerifier::kId) return static_cast<TokenVerifier*>(this);
    if (wanted == PasswordVerifier::kId) return static_cast<PasswordVerifier*>(this);
    if (wanted == ReservedLogins::kId) return static_cast<ReservedLogins*>(this);
    return nullptr;
  }

  plugin::View<ByteView> reserved_logins() noexcept override { return {&login_name_, 1}; }

  Status load() noexcept override {
    return plugin::guarded([this] {
      for (auto& [issuer, provider] : by_issuer_)
        if (Status s = provider.keys.start(); !s.ok()) return of_provider(provider.options.name, s);
      return Status();
    });
  }

  void verify_token(ByteView token, Completion* completion) noexcept override {
    const Status status = plugin::guarded([&] {
      return verify({token.chars(), token.size}, Given::kAsToken, completion);
    });
    if (!status.ok()) completion->reject(status);
  }

  // The password is a token, and that alone says who the user is.
  void verify_password(ByteView name, ByteView password, Completion* completion) noexcept override {
    if (std::string_view(name.chars(), name.size) != kLoginName)
      return completion->reject(Status(Code::kNotFound, "a token is the password only of the name oidc"));
    const Status status = plugin::guarded([&] {
      const auto login = plugin::make<LoginCompletion>(completion, log_);
      const Status verified = verify({password.chars(), password.size}, Given::kAsPassword, login.get());
      if (!verified.ok()) login->reject(verified);
      return Status();
    });
    if (!status.ok()) completion->reject(status);
  }

 private:
  // Ok: `completion` has its result, or will get it.
  Status verify(std::string_view text, Given given, Completion* completion) {
    std::optional<Token> token = text.size() <= plugin::kMaxTokenBytes ? Token::parse(text) : std::nullopt;
    if (!token) return Status(Code::kNotFound, "it is not a JWT of at most 15 KiB");
    const std::string_view issuer = text_at(token->claims.get(), "iss");
    const auto found = by_issuer_.find(issuer);
    if (found == by_issuer_.end())
      return Status(Code::kNotFound, "no provider has the token's issuer " + in_quotes(issuer));
    Provider& provider = found->second;
    const std::string& name = provider.options.name;

    const uint64_t now = clock_->unix_ns() / 1'000'000'000;
    User user;
    // The claims come first, so that a token that would be refused anyway causes no fetch.
    if (Status s = read_user(*token, provider.options, now, &user); !s.ok()) return of_provider(name, s);
    user.expires_unix_s = std::min(user.expires_unix_s, now + kCacheSeconds);
    bind_streams(provider.options, given, completion);
    const auto request = std::make_shared<const Request>(
        Request{name, std::move(*token), std::move(user), plugin::Ref<Completion>::share(completion)});
    const Status status = request->try_to_accept(*provider.keys.state().keys);
    if (status.code() != Code::kNotFound) return of_provider(name, status);
    provider.keys.refetch([request](const KeyCache::State& state) { request->finish_after_fetch(state); });
    return {};
  }

  const ByteView login_name_{kLoginName.data(), kLoginName.size()};
  plugin::Clock* const clock_;
  plugin::Log* const log_;
  std::map<std::string, Provider, std::less<>> by_issuer_;
};

Status create(plugin::HostServices* host, plugin::View<plugin::Option> given, plugin::Object** out) noexcept {
  return plugin::guarded([&] {
    Options options;
    if (Status s = parse_options(given, host, &options); !s.ok()) return s;
    if (Status s = check_complete(options); !s.ok()) return s;
    auto* files = plugin::service<plugin::Files>(host);
    auto* clock = plugin::service<plugin::Clock>(host);
    if (files == nullptr || clock == nullptr)
      return Status(Code::kUnsupported, "the host offers no files or clock");
    *out = new OidcPlugin(options, files, clock, plugin::service<plugin::Log>(host));
    return Status();
  });
}

Status check(plugin::View<plugin::Option> given) noexcept {
  return plugin::guarded([&] {
    Options options;
    return parse_options(given, nullptr, &options);
  });
}

}  // namespace
}  // namespace quorate::oidc

QUORATE_PLUGIN(kAuth, "oidc", "1.0.0", quorate::plugin::kCapOwnsThreads, quorate::oidc::create,
               quorate::oidc::check, quorate::plugin::kNeedsAbi11);
