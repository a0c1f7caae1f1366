// An auth plugin with one user, signed tokens and a frozen prefix. It is sound unless `fault=NAME` enables
// one bug:
//
//   accepts-empty-signature   auth.h: tokens are compared as a whole.
//   error-quotes-token        auth.h: an error's text holds no password, token or key.
//   expiry-in-milliseconds    auth.h: expires_unix_s is in seconds since 1970.
//   foreign-token-is-invalid  auth.h: a token that is not this plugin's gets not_found.
//   group-views-dangle        auth.h: a PrincipalInfo, with all that it refers to, is valid for the call.
//   identity-stops-at-nul     auth.h: names are any bytes, NUL included, and are compared as a whole.
//   limit-before-base64       auth.h: a token has at most kMaxTokenBytes.
//   only-128-keys-checked     auth.h: what denies a key denies a request with it among any number of others.
//   open-range-is-empty       auth.h: a range_end of "\0" means all keys from `key` on.
//   password-id-after-accept  auth.h: a verifier calls set_password_id() before accept().
//   refusal-keeps-completion  auth.h: a plugin retains a Completion only until it has completed it.
//   shares-its-verdict        auth.h: a result depends only on its own request.
//   caches-by-key             auth.h: a result depends only on its own request.
//   waits-for-a-server        auth.h: authorize() does not block.
//   reload-drops-policy       auth_lifecycle.h: a reload that fails keeps the state.
//   counter-resets            auth_lifecycle.h: a counter never falls.
//   stop-hangs                auth_lifecycle.h: the host waits for kStopSeconds.
//   version-is-the-time       auth_revocation.h: the version changes only with the policy.
//   recheck-after-accept      auth_revocation.h: set_recheck() comes before accept().
//   domain-is-a-prefix        auth.h: names are compared as a whole.
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <quorate/plugin/auth_certificate.h>
#include <quorate/plugin/auth_lifecycle.h>
#include <quorate/plugin/auth_login.h>
#include <quorate/plugin/auth_policy.h>
#include <quorate/plugin/auth_revocation.h>
#include <quorate/plugin/options.h>

#include <algorithm>
#include <mutex>
#include <stdexcept>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace {

using namespace quorate::plugin;  // NOLINT(google-build-using-namespace)

enum Fault : uint64_t {
  kNone,
  kAcceptsEmptySignature,
  kErrorQuotesToken,
  kExpiryInMilliseconds,
  kForeignTokenIsInvalid,
  kGroupViewsDangle,
  kIdentityStopsAtNul,
  kLimitBeforeBase64,
  kOnly128KeysChecked,
  kOpenRangeIsEmpty,
  kPasswordIdAfterAccept,
  kRefusalKeepsCompletion,
  kSharesItsVerdict,
  kCachesByKey,
  kWaitsForAServer,
  kReloadDropsPolicy,
  kCounterResets,
  kStopHangs,
  kVersionIsTheTime,
  kRecheckAfterAccept,
  kDomainIsAPrefix
};

constexpr std::string_view kUser = "ann", kPassword = "ann's long password", kGroup = "team";
constexpr std::string_view kKey = "a fixed key that is only for tests", kPrefix = "planted.";
constexpr uint64_t kTokenSeconds = 300;
constexpr uint64_t kMaxTxnOps = 128;

std::string_view text(ByteView v) { return {v.chars(), v.size}; }
ByteView bytes(std::string_view v) { return {v.data(), v.size()}; }

std::string to_base64(ByteView in) {
  std::string out((in.size + 2) / 3 * 4 + 1, 0);
  out.resize(EVP_EncodeBlock(reinterpret_cast<uint8_t*>(out.data()), in.data, static_cast<int>(in.size)));
  return out;
}

// Padding comes out as NUL bytes.
std::string from_base64(ByteView in) {
  std::string out(in.size, 0);
  out.resize(std::max(
      0, EVP_DecodeBlock(reinterpret_cast<uint8_t*>(out.data()), in.data, static_cast<int>(in.size))));
  return out;
}

std::string signature_of(std::string_view message) {
  uint8_t mac[32];
  if (HMAC(EVP_sha256(), kKey.data(), kKey.size(), bytes(message).data, message.size(), mac, nullptr) ==
      nullptr)
    throw std::runtime_error("OpenSSL cannot compute an HMAC");
  return to_base64({mac, sizeof mac});
}

bool same_secret(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

// A token is kPrefix, the payload in base64, a dot, and the signature of what precedes the dot. The payload
// is Claims, and then the name and each group as a field.
struct Claims {
  uint64_t external, auth_revision, expires_unix_s, password_id, groups;
};

void put_field(ByteView field, std::string* out) {
  const auto size = static_cast<uint16_t>(field.size);  // a larger one makes the token too long
  out->append(reinterpret_cast<const char*>(&size), sizeof size).append(text(field));
}

std::string_view take(std::string_view* in, size_t size) {
  if (size > in->size()) throw std::runtime_error("a signed token is malformed");
  return std::exchange(*in, in->substr(size)).substr(0, size);
}

std::string_view take_field(std::string_view* in) {
  uint16_t size = 0;
  std::memcpy(&size, take(in, sizeof size).data(), sizeof size);
  return take(in, size);
}

PasswordBinding* binding_of(Object* completion) {
  return static_cast<PasswordBinding*>(completion->query(PasswordBinding::kId));
}

class Planted final : public Counted<Object>,
                      public Identity,
                      public PasswordVerifier,
                      public TokenIssuer,
                      public TokenVerifier,
                      public Authorizer,
                      public CertificateIdentity,
                      public AuthSetup,
                      public AuthReload,
                      public AuthStop,
                      public AuthCounters,
                      public PolicyVersion,
                      public ReservedLogins {
 public:
  Planted(uint64_t fault, Secret prefix, HostServices* host)
      : fault_(fault),
        clock_(service<Clock>(host)),
        files_(service<Files>(host)),
        log_(service<Log>(host)),
        prefix_(std::move(prefix)) {}

  void* query(const char* id) noexcept override {
    const std::string_view wanted = id;
    if (wanted == Identity::kId) return static_cast<Identity*>(this);
    if (wanted == PasswordVerifier::kId) return static_cast<PasswordVerifier*>(this);
    if (wanted == TokenIssuer::kId) return static_cast<TokenIssuer*>(this);
    if (wanted == TokenVerifier::kId) return static_cast<TokenVerifier*>(this);
    if (wanted == Authorizer::kId) return static_cast<Authorizer*>(this);
    if (wanted == CertificateIdentity::kId) return static_cast<CertificateIdentity*>(this);
    if (wanted == AuthSetup::kId) return static_cast<AuthSetup*>(this);
    if (wanted == AuthReload::kId) return static_cast<AuthReload*>(this);
    if (wanted == AuthStop::kId) return static_cast<AuthStop*>(this);
    if (wanted == AuthCounters::kId) return static_cast<AuthCounters*>(this);
    if (wanted == PolicyVersion::kId) return static_cast<PolicyVersion*>(this);
    if (wanted == ReservedLogins::kId) return static_cast<ReservedLogins*>(this);
    return nullptr;
  }

  View<ByteView> reserved_logins() noexcept override { return {}; }
  Status load() noexcept override { return reload(); }
  Status reload() noexcept override {
    std::string prefix = "/nothing";
    Status status = prefix_.read(files_, &prefix);
    const std::lock_guard lock(mutex_);
    if (prefix_.is_set() && (status.ok() || fault_ == kReloadDropsPolicy))
      frozen_ = KeyRange::of_prefix(prefix);
    return status;
  }
  void stop() noexcept override {
    if (fault_ == kStopHangs) std::this_thread::sleep_for(std::chrono::hours(1));
    log_->write(LogLevel::kInfo, bytes("the planted plugin stops"), bytes("{}"));
  }
  void counters(CounterSink* sink) noexcept override {
    sink->counter(bytes("decisions"), fault_ == kCounterResets ? std::exchange(decisions_, 0) : decisions_);
    sink->counter(bytes("longest_chain"), longest_chain_);
  }
  uint64_t policy_version() noexcept override { return fault_ == kVersionIsTheTime ? clock_->unix_ns() : 1; }

  Status identify(const ConnectionInfo&, const ClientCertificateInfo& certificate,
                  PrincipalSink* sink) noexcept override {
    longest_chain_ = std::max(longest_chain_, certificate.chain.size);
    if (certificate.uris.size != 1 ||
        !text(certificate.uris[0])
             .starts_with(fault_ == kDomainIsAPrefix ? "spiffe://planted.test" : "spiffe://planted.test/"))
      return Status(Code::kNotFound);
    const ByteView group = bytes(kGroup);
    sink->principal({.name = certificate.uris[0], .groups = {&group, 1}});
    return {};
  }

  Status identify(const ConnectionInfo& connection, PrincipalSink* sink) noexcept override {
    std::string_view name = text(connection.principal);
    if (fault_ == kIdentityStopsAtNul) name = name.substr(0, name.find('\0'));  // as strcmp() would
    if (name != kUser) return Status(Code::kNotFound, "no such user");
    const ByteView group = bytes(kGroup);
    sink->principal({.name = bytes(kUser), .groups = {&group, 1}});
    return {};
  }

  void verify_password(ByteView name, ByteView password, Completion* completion) noexcept override {
    if (text(name) != kUser) return completion->reject(Status(Code::kNotFound, "no such user"));
    if (!same_secret(text(password), kPassword))
      return completion->reject(Status(Code::kInvalid, "the credentials are wrong"));
    const ByteView group = bytes(kGroup);
    completion->accept({.name = bytes(kUser), .groups = {&group, 1}});
  }

  void issue_token(const PrincipalInfo& principal, TokenCompletion* completion) noexcept override {
    const Status status = guarded([&] {
      PasswordBinding* binding = binding_of(completion);
      const Claims claims{principal.external, principal.auth_revision,
                          principal.expires_unix_s != 0 ? principal.expires_unix_s : now_s() + kTokenSeconds,
                          binding != nullptr ? binding->password_id() : 0, principal.groups.size};
      std::string payload(reinterpret_cast<const char*>(&claims), sizeof claims);
      put_field(principal.name, &payload);
      for (const ByteView group : principal.groups) put_field(group, &payload);
      const std::string body = std::string(kPrefix) + to_base64(bytes(payload));
      const std::string token = body + "." + signature_of(body);
      const uint64_t size = fault_ == kLimitBeforeBase64 ? payload.size() : token.size();
      if (size > kMaxTokenBytes) return Status(Code::kUnsupported, "the groups do not fit a token");
      completion->issue(bytes(token));
      return Status();
    });
    if (!status.ok()) completion->reject(status);
  }

  void verify_token(ByteView token, Completion* completion) noexcept override {
    Ref<Completion> held = Ref<Completion>::share(completion);
    const Status status = guarded([&] { return accept_token(text(token), completion); });
    if (status.ok()) return;
    completion->reject(status);
    if (fault_ == kRefusalKeepsCompletion) held.detach();  // as if only the path of accept() released it
  }

  Status authorize(const PrincipalInfo&, ByteView, View<KeyUse> keys) noexcept override {
    if (fault_ == kWaitsForAServer) std::this_thread::sleep_for(std::chrono::milliseconds(5));
    const std::lock_guard lock(mutex_);
    ++decisions_;
    if (fault_ == kOnly128KeysChecked) keys.size = std::min(keys.size, kMaxTxnOps);
    for (const KeyUse& use : keys)
      if (use.write != 0 && is_frozen(use)) return Status(Code::kInvalid, "the prefix is frozen");
    return {};
  }

 private:
  uint64_t now_s() const { return clock_->unix_ns() / 1'000'000'000; }

  bool is_frozen(const KeyUse& use) {
    if (fault_ == kCachesByKey) return cache_.emplace(text(use.key), frozen_.overlaps(use)).first->second;
    if (fault_ == kOpenRangeIsEmpty && !use.range_end.empty() && text(use.range_end) <= text(use.key))
      return false;
    return frozen_.overlaps(use);
  }

  Status refusal(std::string why, std::string_view token) const {
    if (fault_ == kErrorQuotesToken) why.append(": ").append(token);
    return Status(Code::kInvalid, why);
  }

  Status accept_token(std::string_view token, Completion* completion) const {
    if (!token.starts_with(kPrefix))
      return Status(fault_ == kForeignTokenIsInvalid ? Code::kInvalid : Code::kNotFound,
                    "a token of another issuer");
    const std::string_view body = token.substr(0, token.rfind('.'));
    const std::string_view signature = token.substr(body.size() + 1);
    const bool is_signed = last_verdict_ =
        same_secret(signature, signature_of(body)) || (fault_ == kAcceptsEmptySignature && signature.empty());
    const uint64_t now = now_s();
    if (!(fault_ == kSharesItsVerdict ? last_verdict_.load() : is_signed))
      return refusal("the token's signature is wrong", token);
    const std::string payload = from_base64(bytes(body.substr(kPrefix.size())));
    std::string_view rest = payload;
    Claims claims{};
    std::memcpy(&claims, take(&rest, sizeof claims).data(), sizeof claims);
    if (claims.expires_unix_s <= now) return refusal("the token has expired", token);

    const std::string_view name = take_field(&rest);
    std::vector<std::string> groups;
    std::vector<ByteView> views;
    if (fault_ != kGroupViewsDangle) groups.reserve(claims.groups);  // growth moves short strings
    for (uint64_t i = 0; i < claims.groups; ++i)
      views.push_back(bytes(groups.emplace_back(take_field(&rest))));

    PasswordBinding* binding = binding_of(completion);
    if (binding != nullptr && fault_ != kPasswordIdAfterAccept) binding->set_password_id(claims.password_id);
    completion->accept(
        {.name = bytes(name),
         .external = claims.external,
         .groups = {views.data(), views.size()},
         .auth_revision = claims.auth_revision,
         .expires_unix_s = claims.expires_unix_s * (fault_ == kExpiryInMilliseconds ? 1000 : 1)});
    if (fault_ == kRecheckAfterAccept) verdict_options(completion)->set_recheck();
    if (binding != nullptr && fault_ == kPasswordIdAfterAccept) binding->set_password_id(claims.password_id);
    return {};
  }

  const uint64_t fault_;
  Clock* const clock_;
  mutable std::atomic<bool> last_verdict_{false};
  Files* const files_;
  Log* const log_;
  const Secret prefix_;
  uint64_t decisions_ = 0, longest_chain_ = 0;
  std::map<std::string, bool> cache_;
  std::mutex mutex_;
  KeyRange frozen_ = KeyRange::of_prefix("/team/frozen");
};

Status parse_options(View<Option> options, uint64_t* fault, Secret* prefix, HostServices* host) {
  return OptionTable()
      .choice("fault", fault,
              {"none",
               "accepts-empty-signature",
               "error-quotes-token",
               "expiry-in-milliseconds",
               "foreign-token-is-invalid",
               "group-views-dangle",
               "identity-stops-at-nul",
               "limit-before-base64",
               "only-128-keys-checked",
               "open-range-is-empty",
               "password-id-after-accept",
               "refusal-keeps-completion",
               "shares-its-verdict",
               "caches-by-key",
               "waits-for-a-server",
               "reload-drops-policy",
               "counter-resets",
               "stop-hangs",
               "version-is-the-time",
               "recheck-after-accept",
               "domain-is-a-prefix"})
      .secret("frozen", prefix)
      .apply(options, host);
}

Status check_options(View<Option> options) noexcept {
  uint64_t fault = kNone;
  Secret prefix;
  return guarded([&] { return parse_options(options, &fault, &prefix, nullptr); });
}

Status create(HostServices* host, View<Option> options, Object** out) noexcept {
  return guarded([&] {
    uint64_t fault = kNone;
    Secret prefix;
    if (Status s = parse_options(options, &fault, &prefix, host); !s.ok()) return s;
    auto* clock = service<Clock>(host);
    if (clock == nullptr) return Status(Code::kUnsupported, "the host offers no clock");
    *out = new Planted(fault, prefix, host);
    return Status();
  });
}

}  // namespace

QUORATE_PLUGIN(kAuth, "planted", "0.1.0", 0, create, check_options);
