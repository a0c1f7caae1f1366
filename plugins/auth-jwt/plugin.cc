// auth-jwt: etcd's JSON Web Tokens. See README.md.
#include <algorithm>
#include <optional>
#include <vector>

#include "common/auth_input.h"
#include "quorate/plugin/auth_login.h"
#include "quorate/plugin/auth_revocation.h"
#include "quorate/plugin/duration.h"
#include "quorate/plugin/options.h"
#include "signer.h"

namespace quorate::jwt {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Status;

// etcd reads "username" as one of its own users, so an external user's name has another claim.
constexpr char kUser[] = "username";
constexpr char kExternalUser[] = "external_username";
constexpr char kRecheck[] = "recheck";
constexpr char kExpiresWatches[] = "expires_watches";
constexpr char kPasswordId[] = "password_id";

Status invalid(const std::string& text) { return Status(Code::kInvalid, text); }
ByteView view_of(const json_t* string) { return {json_string_value(string), json_string_length(string)}; }

struct Options {
  const Method* method = nullptr;
  std::string private_key, public_key;  // paths
  double ttl_s = 0;
};

Status parse_options(plugin::View<plugin::Option> given, Options* out) {
  constexpr uint64_t kMaxNs = 9'300'000'000'000'000'000u;  // Go's longest duration, rounded up
  std::string method, ttl = "5m";
  plugin::OptionTable table;
  table.text("sign-method", &method)
      .text("priv-key", &out->private_key)
      .text("pub-key", &out->public_key)
      .text("ttl", &ttl);
  if (Status s = table.apply(given); !s.ok()) return s;
  for (std::string* value : {&method, &ttl, &out->private_key, &out->public_key})
    if (value->size() >= 2 && value->front() == '"' && value->back() == '"')
      *value = value->substr(1, value->size() - 2);
  out->method = find_method(method);
  if (out->method == nullptr && !method.empty())
    return invalid("option sign-method: '" + method + "' is not one of " + method_names());
  const std::string_view duration = std::string_view(ttl).substr(ttl.starts_with('+') ? 1 : 0);
  out->ttl_s = static_cast<double>(plugin::parse_duration(duration, kMaxNs).value_or(0)) / 1e9;
  return out->ttl_s > 0
             ? Status()
             : invalid("option ttl: '" + ttl + "' is not a positive duration such as 10m or 1h30m");
}

Status check_complete(const Options& options) {
  if (options.method == nullptr)
    return invalid("the option sign-method is missing; use one of " + method_names());
  if (!options.private_key.empty()) return {};
  if (options.method->key_type == nullptr)
    return invalid(std::string(options.method->name) +
                   " needs the option priv-key, a file with the shared secret");
  return options.public_key.empty() ? invalid("the option priv-key is missing, or pub-key to verify only")
                                    : Status();
}

// A claim that is a number of at least 0, rounded down.
std::optional<uint64_t> number_of(const json_t* claim) {
  if (!json_is_number(claim) || json_number_value(claim) < 0) return std::nullopt;
  return static_cast<uint64_t>(std::min(json_number_value(claim), 1e19));
}

// Null under a host that does not offer it.
plugin::PasswordBinding* binding_of(plugin::Object* completion) {
  return static_cast<plugin::PasswordBinding*>(completion->query(plugin::PasswordBinding::kId));
}

// What the host asks a token to carry beside its principal.
struct Terms {
  uint64_t password_id = 0;
  bool needs_recheck = false, expires_watches = false;
};

Terms terms_of(plugin::TokenCompletion* completion) {
  Terms terms;
  if (auto* binding = binding_of(completion)) terms.password_id = binding->password_id();
  if (auto* verdict = plugin::verdict_options(completion)) terms.needs_recheck = verdict->needs_recheck();
  if (auto* expiry = plugin::watch_expiry(completion)) terms.expires_watches = expiry->expires_watches();
  return terms;
}

class JwtPlugin final : public plugin::Counted<plugin::Object>,
                        public plugin::AuthSetup,
                        public plugin::TokenVerifier,
                        public plugin::TokenIssuer {
 public:
  JwtPlugin(plugin::Files* files, plugin::Clock* clock, const Options& options)
      : files_(files), clock_(clock), options_(options), signer_(options.method) {}

  void* query(const char* id) noexcept override {
    const std::string_view wanted = id;
    if (wanted == AuthSetup::kId) return static_cast<AuthSetup*>(this);
    if (wanted == TokenVerifier::kId) return static_cast<TokenVerifier*>(this);
    if (wanted == TokenIssuer::kId) return static_cast<TokenIssuer*>(this);
    return nullptr;
  }

  Status load() noexcept override {
    return plugin::guarded([this] {
      std::string private_file, public_file, token;
      Status status = read_key("priv-key", options_.private_key, &private_file);
      if (status.ok()) status = read_key("pub-key", options_.public_key, &public_file);
      if (status.ok()) status = signer_.set_keys(private_file, public_file);
      plugin::PrincipalInfo trial;  // a key that cannot sign ends the start, not the first login
      trial.name = {"trial", 5};
      return status.ok() && signer_.can_sign() ? issue(trial, {}, &token) : status;
    });
  }

  void verify_token(ByteView token, plugin::Completion* completion) noexcept override {
    const Status status = plugin::guarded([&] { return verify({token.chars(), token.size}, completion); });
    if (!status.ok()) completion->reject(status);
  }

  void issue_token(const plugin::PrincipalInfo& principal,
                   plugin::TokenCompletion* completion) noexcept override {
    std::string token;
    const Status status = plugin::guarded([&] { return issue(principal, terms_of(completion), &token); });
    if (status.ok())
      completion->issue({token.data(), token.size()});
    else
      completion->reject(status);
  }

 private:
  double now_s() const { return static_cast<double>(clock_->unix_ns()) / 1e9; }

  Status read_key(const std::string& option, const std::string& path, std::string* out) const {
    if (path.empty()) return {};
    if (const Status s = common::read_file(*files_, path, 1, out); !s.ok())
      return invalid(option + ": " + s.text());
    return out->empty() ? invalid(option + ": " + path + " is empty") : Status();
  }

  Status issue(const plugin::PrincipalInfo& principal, const Terms& terms, std::string* token) const {
    if (!signer_.can_sign())
      return Status(Code::kNotFound,
                    "token signing attempted with verify-only key; log in at a member with priv-key");
    const Json claims(json_pack("{s:s%,s:I,s:I}", principal.external != 0 ? kExternalUser : kUser,
                                principal.name.chars(), static_cast<size_t>(principal.name.size), "revision",
                                static_cast<json_int_t>(principal.auth_revision), "exp",
                                static_cast<json_int_t>(now_s() + options_.ttl_s)));
    bool ok = claims != nullptr;
    if (ok && terms.expires_watches)
      ok = json_object_set_new(claims.get(), kExpiresWatches, json_true()) == 0;
    if (ok && terms.needs_recheck) ok = json_object_set_new(claims.get(), kRecheck, json_true()) == 0;
    if (ok && terms.password_id != 0)
      ok = json_object_set_new(claims.get(), kPasswordId,
                               json_integer(static_cast<json_int_t>(terms.password_id))) == 0;
    if (ok && principal.external != 0) {
      const Json groups(json_array());
      for (const ByteView group : principal.groups)
        ok = ok && json_array_append_new(groups.get(), json_stringn(group.chars(), group.size)) == 0;
      ok = ok && json_object_set(claims.get(), "groups", groups.get()) == 0;
    }
    if (!ok) return invalid("a JWT cannot hold a name that is not UTF-8");
    Status status = signer_.sign(claims.get(), token);
    if (!status.ok() || token->size() <= plugin::kMaxTokenBytes) return status;
    return Status(Code::kInternal, "the token would have over " + std::to_string(plugin::kMaxTokenBytes) +
                                       " bytes; give the user fewer groups");
  }

  Status check_times(const json_t* claims, uint64_t* expires_unix_s) const {
    const json_t* expires = json_object_get(claims, "exp");
    const json_t* begins = json_object_get(claims, "nbf");
    const auto now = static_cast<uint64_t>(now_s());
    if (!json_is_number(expires)) return invalid("the token has no exp claim");
    *expires_unix_s = number_of(expires).value_or(0);
    if (*expires_unix_s <= now) return invalid("the token has expired");
    if (begins != nullptr && number_of(begins).value_or(UINT64_MAX) > now)
      return invalid("the token is not valid yet");
    return {};
  }

  Status verify(const std::string& token, plugin::Completion* completion) const {
    Json claims;
    plugin::PrincipalInfo info;
    if (Status s = signer_.verify(token, &claims); !s.ok()) return s;
    if (Status s = check_times(claims.get(), &info.expires_unix_s); !s.ok()) return s;
    const json_t* name = json_object_get(claims.get(), kUser);
    info.external = name == nullptr ? 1 : 0;
    if (name == nullptr) name = json_object_get(claims.get(), kExternalUser);
    if (json_string_length(name) == 0) return invalid("the token has no username claim");
    info.name = view_of(name);
    // The host does not check a revision of 0. etcd refuses it, too.
    const std::optional<uint64_t> revision = number_of(json_object_get(claims.get(), "revision"));
    if (!revision || (*revision == 0 && info.external == 0))
      return invalid("the token has no revision claim");
    info.auth_revision = *revision;
    std::vector<ByteView> groups;
    const json_t* listed = info.external != 0 ? json_object_get(claims.get(), "groups") : nullptr;
    groups.reserve(json_array_size(listed));
    for (size_t i = 0; i < json_array_size(listed); ++i) groups.push_back(view_of(json_array_get(listed, i)));
    info.groups = {groups.data(), groups.size()};
    if (plugin::PasswordBinding* binding = binding_of(completion))
      binding->set_password_id(number_of(json_object_get(claims.get(), kPasswordId)).value_or(0));
    plugin::VerdictOptions* verdict = plugin::verdict_options(completion);
    if (verdict != nullptr && json_is_true(json_object_get(claims.get(), kRecheck))) verdict->set_recheck();
    plugin::WatchExpiry* expiry = plugin::watch_expiry(completion);
    if (expiry != nullptr && json_is_true(json_object_get(claims.get(), kExpiresWatches)))
      expiry->set_expires_watches();
    completion->accept(info);
    return {};
  }

  plugin::Files* const files_;
  plugin::Clock* const clock_;
  const Options options_;
  Signer signer_;
};

Status create(plugin::HostServices* host, plugin::View<plugin::Option> given, plugin::Object** out) noexcept {
  return plugin::guarded([&] {
    Options options;
    if (Status s = parse_options(given, &options); !s.ok()) return s;
    if (Status s = check_complete(options); !s.ok()) return s;
    auto* files = plugin::service<plugin::Files>(host);
    auto* clock = plugin::service<plugin::Clock>(host);
    if (files == nullptr || clock == nullptr)
      return Status(Code::kUnsupported, "the host offers no files or clock");
    *out = new JwtPlugin(files, clock, options);
    return Status();
  });
}

Status check(plugin::View<plugin::Option> given) noexcept {
  return plugin::guarded([&] {
    Options options;
    return parse_options(given, &options);
  });
}

}  // namespace
}  // namespace quorate::jwt

QUORATE_PLUGIN(kAuth, "jwt", "1.0.0", 0, quorate::jwt::create, quorate::jwt::check);
