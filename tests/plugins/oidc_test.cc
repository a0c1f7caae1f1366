// auth-oidc against a provider on loopback: first in this process, then in a member.
#include <gtest/gtest.h>
#include <openssl/hmac.h>

#include <future>
#include <random>

#include "plugins/oidc_issuer.h"
#include "quorate/plugin/auth.h"
#include "quorate/plugin/system_cas.h"
#include "runtime/posix_files.h"
#include "support/manual_executor.h"
#include "support/plugin_host.h"
#include "support/plugins/member.h"

namespace quorate::test {
namespace {

using plugin::Status;
using Settings = std::map<std::string, std::string>;

constexpr char kAnn[] = "p:ann: team";
constexpr char kNoKey[] = "invalid: provider p: the provider publishes no usable key";
constexpr Millis kLimit(30'000);

std::string oidc_file() { return plugin_path(QUORATE_BINARY_DIR, "auth-oidc"); }

std::string text_of(const Status& status) {
  return status.ok() ? "ok" : std::string(plugin::code_name(status.code())) + ": " + status.text();
}

std::string list_of(const std::vector<std::string>& items) {
  std::string value;
  for (const std::string& item : items) value.append(item).push_back('\0');
  return value;
}

class Verdict final : public plugin::Counted<plugin::Completion> {
 public:
  void accept(const plugin::PrincipalInfo& info) noexcept override {
    std::string text =
        std::string(info.name.chars(), info.name.size) + (info.external != 0 ? ":" : " (local):");
    for (const plugin::ByteView group : info.groups) text.append(" ").append(group.chars(), group.size);
    expires_unix_s = info.expires_unix_s;
    promise.set_value(text);
  }
  void reject(const Status& why) noexcept override { promise.set_value(text_of(why)); }
  std::promise<std::string> promise;
  uint64_t expires_unix_s = 0;
};

class Oidc : public testing::Test {
 protected:
  static void SetUpTestSuite() { setenv("no_proxy", "*", 1); }
  Oidc() { issuer_.publish({key_.jwk()}); }

  // An empty value in `changes` removes the option.
  std::string try_to_use(const Settings& changes = {}) {
    Settings settings = {{"p.issuer", issuer_.url},
                         {"p.audience", "quorate"},
                         {"p.ca-file", issuer_.dir / "ca.crt"},
                         {"p.roles.team", "groups=developers"}};
    for (const auto& [key, value] : changes) settings[key] = value;
    std::vector<plugin::Option> options;
    for (const auto& [key, value] : settings)
      if (!value.empty()) options.push_back({{key.data(), key.size()}, {value.data(), value.size()}});
    root_.reset();
    const Status created =
        load_plugin(oidc_file()).create(host_.get(), {options.data(), options.size()}, root_.out());
    return text_of(created.ok()
                       ? static_cast<plugin::AuthSetup*>(root_->query(plugin::AuthSetup::kId))->load()
                       : created);
  }
  void use(const Settings& changes = {}) {
    if (const std::string result = try_to_use(changes); result != "ok") throw std::runtime_error(result);
  }

  // Null in `changes` removes the claim.
  Json claims(const Json& changes = Json::object()) const {
    Json all = {{"iss", issuer_.url},
                {"aud", "quorate"},
                {"sub", "ann"},
                {"exp", now_ + 3600},
                {"groups", Json::array({"staff", "developers"})}};
    all.merge_patch(changes);
    return all;
  }
  std::future<std::string> start(const std::string& token) {
    last_ = plugin::make<Verdict>();
    std::future<std::string> future = last_->promise.get_future();
    static_cast<plugin::TokenVerifier*>(root_->query(plugin::TokenVerifier::kId))
        ->verify_token({token.data(), token.size()}, last_.get());
    return future;
  }
  // "NAME: role role", or the error.
  std::string verify(const std::string& token) { return start(token).get(); }
  std::string verify_with(const Json& changes) { return verify(key_.sign(claims(changes))); }
  bool logs(const std::string& text) {
    return wait_until(kLimit, [&] {
      const std::vector<std::string> lines = log_->lines();
      return std::any_of(lines.begin(), lines.end(),
                         [&](const std::string& line) { return has(line, text); });
    });
  }

  Issuer issuer_;
  const SigningKey key_{"one"};
  ManualClock clock_;
  PosixFiles files_{&clock_};
  int64_t now_ = static_cast<int64_t>(clock_.unix_ns() / 1'000'000'000);
  const plugin::Ref<LogLines> log_ = plugin::make<LogLines>();
  const plugin::Ref<PluginHost> host_ = plugin::make<PluginHost>(&files_, log_.get(), &clock_);
  plugin::Ref<Verdict> last_;
  plugin::Ref<plugin::Object> root_;
};

TEST_F(Oidc, EveryAlgorithmVerifiesOnlyItsOwnSignature) {
  const SigningKey rsa("rsa", 2048), p384("p384", 384), p521("p521", 521);
  issuer_.publish({key_.jwk(), rsa.jwk(), p384.jwk(), p521.jwk()});
  const std::map<std::string, const SigningKey*> keys = {
      {"RS256", &rsa}, {"RS384", &rsa},  {"RS512", &rsa},  {"PS256", &rsa}, {"PS384", &rsa},
      {"PS512", &rsa}, {"ES256", &key_}, {"ES384", &p384}, {"ES512", &p521}};
  for (const auto& [algorithm, key] : keys) {
    SCOPED_TRACE(algorithm);
    use({{"p.algorithms", algorithm}});
    const std::string token = key->sign(claims(), {{"alg", algorithm}});
    EXPECT_EQ(verify(token), kAnn);
    EXPECT_EQ(verify(key->sign(claims(), {{"alg", algorithm}, {"kid", nullptr}})), kAnn);
    const std::string other = key->sign(claims({{"sub", "bob"}}), {{"alg", algorithm}});
    const std::string unsigned_part = other.substr(0, other.rfind('.') + 1);
    const std::string signature = token.substr(token.rfind('.') + 1);
    for (const std::string& wrong : {signature, std::string(), signature.substr(0, 8), signature + "AAAA",
                                     std::string(signature.size(), 'A')})
      EXPECT_PRED2(has, verify(unsigned_part + wrong), "invalid: provider p: the token's signature does not");
  }
}

TEST_F(Oidc, WrongClaimsAreRefusedWithTheReason) {
  use({{"p.audience", ""}, {"p.audience[]", list_of({"other", "quorate"})}});
  const std::pair<Json, std::string> kCases[] = {
      {{{"iss", issuer_.url + "/"}}, "not_found: no provider has the token's issuer"},
      {{{"iss", nullptr}}, "not_found: no provider has the token's issuer"},
      {{{"aud", "billing"}}, "invalid: provider p: the token's audience 'billing' is not"},
      {{{"aud", nullptr}}, "invalid: provider p: the token has no claim aud"},
      {{{"aud", Json::array({"billing", "quorate"})}}, kAnn},
      {{{"exp", now_}}, "invalid: provider p: the token has expired"},
      {{{"exp", -1}}, "invalid: provider p: the token has expired"},
      {{{"exp", nullptr}}, "invalid: provider p: the token has no claim exp"},
      {{{"exp", "9999999999"}}, "invalid: provider p: the token has no claim exp"},
      {{{"exp", 1e300}}, kAnn},
      {{{"nbf", now_ + 61}}, "invalid: provider p: the token is not valid yet"},
      {{{"nbf", now_ + 60}}, kAnn},
      {{{"sub", nullptr}}, "invalid: provider p: the token has no claim sub"},
      {{{"sub", std::string(1024, 'a')}}, "invalid: provider p: the token's user name is over"},
      {{{"groups", Json::array({"root", "team", "developers2"})}}, "invalid: provider p: no rule"}};
  for (const auto& [changes, expected] : kCases) EXPECT_PRED2(has, verify_with(changes), expected) << changes;
}

TEST_F(Oidc, ALogoutTokenIsTheOnlyTypeThatIsRefused) {
  use();
  for (const char* type : {"logout+jwt", "Logout+JWT", "application/logout+jwt", "APPLICATION/LOGOUT+JWT"})
    EXPECT_PRED2(has, verify(key_.sign(claims(), {{"typ", type}})),
                 "invalid: provider p: the token is a logout");
  for (const Json& type :
       Json::array({"JWT", "at+jwt", "application/at+jwt", "x-logout+jwt", "", 7, nullptr}))
    EXPECT_EQ(verify(key_.sign(claims(), {{"typ", type}})), kAnn) << type;
}

TEST_F(Oidc, ALogoutTokenIsKnownByItsEventToo) {
  use();
  const auto with_event = [this](const char* name) {
    Json changes;
    changes["events"][name] = Json::object();
    return verify_with(changes);
  };
  EXPECT_PRED2(has, with_event("http://schemas.openid.net/event/backchannel-logout"),
               "the token is a logout");
  EXPECT_EQ(with_event("another"), kAnn);
}

TEST_F(Oidc, AnAlgorithmThatIsNotConfiguredOrDoesNotFitTheKeyIsRefused) {
  const SigningKey rsa("rsa", 2048), weak("weak", 1024);
  Json pinned = rsa.jwk(), for_encryption = rsa.jwk();
  pinned.merge_patch({{"kid", "pinned"}, {"alg", "RS512"}});
  for_encryption.merge_patch({{"kid", "enc"}, {"use", "enc"}});
  issuer_.publish({{{"kty", "oct"}, {"kid", "secret"}, {"k", "YQ"}},
                   7,
                   {{"kty", "EC"}, {"kid", "broken"}},
                   key_.jwk(),
                   rsa.jwk(),
                   weak.jwk(),
                   pinned,
                   for_encryption});
  use();
  EXPECT_EQ(verify(rsa.sign(claims())), kAnn);
  const std::string payload = "." + base64url(claims().dump());
  for (const char* header : {R"({"alg":"none"})", R"({"alg":"none","kid":"one"})", R"({"alg":"None"})", "{}"})
    EXPECT_PRED2(has, verify(base64url(header) + payload + "."),
                 "invalid: provider p: the token's algorithm");
  const std::string by_secret = base64url(R"({"alg":"HS256","kid":"secret"})") + payload;
  unsigned char mac[32];
  HMAC(EVP_sha256(), "a", 1, reinterpret_cast<const unsigned char*>(by_secret.data()), by_secret.size(), mac,
       nullptr);
  EXPECT_PRED2(has, verify(by_secret + "." + base64url({reinterpret_cast<char*>(mac), 32})),
               "algorithm 'HS256'");
  EXPECT_PRED2(has, verify(rsa.sign(claims(), {{"alg", "PS256"}})), "algorithm 'PS256'");
  EXPECT_PRED2(has, verify(rsa.sign(claims(), {{"kid", "one"}})), "does not match the key 'one'");
  EXPECT_PRED2(has, verify(key_.sign(claims(), {{"kid", "rsa"}})), "does not match the key 'rsa'");
  EXPECT_PRED2(has, verify(rsa.sign(claims(), {{"kid", "pinned"}})), "does not match the key 'pinned'");
  EXPECT_PRED2(has, verify(rsa.sign(claims(), {{"kid", "enc"}})), kNoKey);
  EXPECT_PRED2(has, verify(weak.sign(claims())), kNoKey);
  EXPECT_PRED2(has, verify(key_.sign(claims(), {{"crit", Json::array({"b64"})}})), "critical header");
  const SigningKey stranger("one");
  EXPECT_PRED2(has, verify(stranger.sign(claims(), {{"jwk", stranger.jwk()}})),
               "does not match the key 'one'");
}

TEST_F(Oidc, NoChangedTokenIsAccepted) {
  use();
  const std::string token = key_.sign(claims());
  std::mt19937 random(1);
  for (int i = 0; i < 2000; ++i) {
    std::string changed = token;
    changed.replace(random() % token.size(), random() % 3, random() % 3, static_cast<char>(random() % 128));
    EXPECT_EQ(verify(changed) == kAnn, changed == token) << changed;
  }
  EXPECT_PRED2(has, verify(key_.sign(claims({{"pad", std::string(12'000, 'x')}}))),
               "not_found: it is not a JWT");
}

TEST_F(Oidc, RulesMapClaimsToRoles) {
  use({{"p.roles.pods[]", list_of({"sub=system:serviceaccount:shop:*", "kubernetes.io.namespace=batch"})},
       {"p.roles.mail", "email=ann@example.com"},
       {"p.roles.url", "https://example.com/admin=true"},
       {"p.roles.number", "realm.levels=3"}});
  const std::pair<Json, std::string> kCases[] = {
      {{{"sub", "system:serviceaccount:shop:web"}}, "p:system:serviceaccount:shop:web: pods team"},
      {{{"sub", "system:serviceaccount:shop2:web"}}, "p:system:serviceaccount:shop2:web: team"},
      {{{"kubernetes.io", {{"namespace", "batch"}}}}, "p:ann: pods team"},
      {{{"groups", "developers"}}, kAnn},
      {{{"email", "ann@example.com"}}, kAnn},
      {{{"email", "ann@example.com"}, {"email_verified", false}}, kAnn},
      {{{"email", "ann@example.com"}, {"email_verified", true}}, "p:ann: mail team"},
      {{{"https://example.com/admin", true}}, "p:ann: team url"},
      {{{"realm", {{"levels", Json::array({1, 3})}}}}, "p:ann: number team"}};
  for (const auto& [changes, expected] : kCases) EXPECT_EQ(verify_with(changes), expected) << changes;
  use({{"p.username-claim", "email"}});
  EXPECT_PRED2(has, verify_with({{"email", "a@b"}}), "no claim email with email_verified");
  EXPECT_EQ(verify_with({{"email", "a@b"}, {"email_verified", true}}), "p:a@b: team");
}

TEST_F(Oidc, ThePluginAndTheToolsUseTheSystemsCas) {
  std::filesystem::create_directories(issuer_.dir / "etc/pki/tls/certs");
  const std::string bundle = issuer_.dir / "etc/pki/tls/certs/ca-bundle.crt",
                    before = env_or("SSL_CERT_FILE", "");
  std::filesystem::copy(issuer_.dir / "ca.crt", bundle);
  setenv("SSL_CERT_FILE", "", 1);
  EXPECT_EQ(plugin::system_ca_file(issuer_.dir.path()), bundle);
  setenv("SSL_CERT_FILE", bundle.c_str(), 1);
  use({{"p.ca-file", ""}});
  EXPECT_EQ(verify(key_.sign(claims())), kAnn);
  const Ended listed = run({{std::string(QUORATE_BINARY_DIR) + "/bin/quoratectl", "backup", "list",
                             "--from=s3://bucket", "--s3-endpoint=" + issuer_.url},
                            {"AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b", "SSL_CERT_FILE=" + bundle,
                             "AWS_CA_BUNDLE=", "no_proxy=*"}});
  EXPECT_PRED2(has, listed.err, "HTTP 404");
  root_.reset();
  setenv("SSL_CERT_FILE", before.c_str(), 1);
}

TEST_F(Oidc, TheHostCachesATokenOnlyBriefly) {
  use();
  EXPECT_EQ(verify_with({{"exp", now_ + 5}}), kAnn);
  EXPECT_EQ(last_->expires_unix_s, now_ + 5);
  EXPECT_EQ(verify(key_.sign(claims())), kAnn);
  EXPECT_EQ(last_->expires_unix_s, now_ + 30);
}

TEST_F(Oidc, ARotatedKeyIsAcceptedAndUnknownKeysCauseOneFetch) {
  use({{"p.refetch-interval", "1h"}});
  EXPECT_EQ(verify(key_.sign(claims())), kAnn);
  const SigningKey next("two"), unknown("three");
  issuer_.publish({next.jwk()});
  EXPECT_PRED2(has, verify(next.sign(claims({{"aud", "x"}}))), "audience");
  EXPECT_EQ(issuer_.key_requests, 1);
  EXPECT_EQ(verify(next.sign(claims())), kAnn);
  for (int i = 0; i < 20; ++i) EXPECT_PRED2(has, verify(unknown.sign(claims())), kNoKey);
  EXPECT_PRED2(has, verify(key_.sign(claims())), kNoKey);
  EXPECT_EQ(issuer_.key_requests, 2);
}

TEST_F(Oidc, CachedKeysOutliveTheProviderButNotTheirWithdrawal) {
  use({{"p.refresh-interval", "20ms"}});
  const std::string token = key_.sign(claims()), unknown = SigningKey("two").sign(claims());
  ASSERT_EQ(verify(token), kAnn);
  const std::string kOutages[][3] = {{"", "503 Down", "HTTP status 503"},
                                     {"", "403 No", "set bearer-token-file"},
                                     {"", "302 Found\r\nLocation: /other", "redirects are not followed"},
                                     {"<html>", "200 OK", "is not a JSON key set"},
                                     {std::string(2u << 20, ' '), "200 OK", "larger than 1 MiB"}};
  for (const auto& [body, status, reason] : kOutages) {
    issuer_.serve("/keys", body, status);
    ASSERT_TRUE(logs(reason));
    EXPECT_EQ(verify(token), kAnn);
    EXPECT_PRED2(has, verify(unknown), "retryable: provider p: cannot fetch the keys: " + issuer_.url);
  }
  issuer_.publish({});
  ASSERT_TRUE(logs("publishes no EC key"));
  EXPECT_PRED2(has, verify(token), kNoKey);
}

TEST_F(Oidc, AProviderThatHangsDelaysNeitherKnownKeysNorOtherProviders) {
  Issuer slow;
  const SigningKey slow_key("one");
  slow.publish({slow_key.jwk()});
  slow.is_hanging = true;
  use({{"q.issuer", slow.url},
       {"q.audience", "quorate"},
       {"q.ca-file", slow.dir / "ca.crt"},
       {"q.roles.all", "sub=*"}});
  const Json of_slow = claims({{"iss", slow.url}});
  std::future<std::string> waiting = start(slow_key.sign(of_slow));
  EXPECT_EQ(verify(key_.sign(claims())), kAnn);
  EXPECT_PRED2(has, waiting.get(), "retryable: provider q: cannot fetch the keys");
  slow.is_hanging = false;
  EXPECT_TRUE(wait_until(kLimit, [&] { return verify(slow_key.sign(of_slow)) == "q:ann: all"; }));
  EXPECT_PRED2(has, verify(key_.sign(of_slow)), "does not match") << "one provider's key is not another's";
  EXPECT_PRED2(has, verify(slow_key.sign(claims())), "does not match");

  issuer_.is_hanging = true;
  waiting = start(SigningKey("two").sign(claims()));
  root_.reset();
  EXPECT_PRED2(has, waiting.get(), "retryable");
}

TEST_F(Oidc, KeysComeOnlyFromTheVerifiedProvider) {
  const std::string token = key_.sign(claims());
  const Issuer misnamed({.names = "DNS:other.test"});
  for (const Settings& settings :
       {Settings{{"p.ca-file", ""}}, Settings{{"p.ca-file", misnamed.dir / "ca.crt"}},
        Settings{{"p.ca-file", misnamed.dir / "ca.crt"}, {"p.keys-url", misnamed.url}}}) {
    use(settings);
    EXPECT_PRED2(has, verify(token), "check the option ca-file and the URL's host");
  }
  const std::pair<Json, std::string> kDocuments[] = {
      {{{"issuer", misnamed.url}, {"jwks_uri", issuer_.url + "/keys"}}, "names the issuer"},
      {{{"issuer", issuer_.url}, {"jwks_uri", "http" + issuer_.url.substr(5) + "/keys"}},
       "no jwks_uri with https"}};
  for (const auto& [document, reason] : kDocuments) {
    issuer_.serve(Issuer::kDiscovery, document.dump());
    use();
    EXPECT_PRED2(has, verify(token), reason);
  }
  write_text(issuer_.dir / "token", "\xef\xbb\xbfs3cret\r\n");
  use({{"p.keys-url", issuer_.url + "/keys"}, {"p.bearer-token-file", issuer_.dir / "token"}});
  EXPECT_EQ(verify(token), kAnn);
  EXPECT_PRED2(has, issuer_.last_request(), "Authorization: Bearer s3cret\r\n");
}

TEST_F(Oidc, AKeysFileReplacesTheNetworkAndIsReadAgain) {
  const std::string file = issuer_.dir / "keys.json";
  const auto save = [&file](const SigningKey& key) {
    write_text(file, "\xef\xbb\xbf{\r\n\"keys\": [" + key.jwk().dump() + "]\r\n}");
  };
  save(key_);
  use({{"p.keys-file", file}});
  EXPECT_EQ(verify(key_.sign(claims())), kAnn);
  const SigningKey next("two");
  save(next);
  EXPECT_EQ(verify(next.sign(claims())), kAnn);
  EXPECT_EQ(issuer_.last_request(), "");
  for (const char* issuer : {"kubernetes/serviceaccount", "accounts.google.com"}) {
    use({{"p.keys-file", file}, {"p.issuer", issuer}});
    EXPECT_EQ(verify(next.sign(claims({{"iss", issuer}}))), kAnn);
  }
}

TEST_F(Oidc, WrongOptionsAreNamed) {
  const std::pair<Settings, std::string> kCases[] = {
      {{{"issuer", issuer_.url}}, "such as [auth.options.company]"},
      {{{"p.isuer", "x"}}, "provider p: unknown option 'isuer'; did you mean 'issuer'?"},
      {{{"p.issuer", ""}}, "issuer is missing"},
      {{{"p.issuer", "http" + issuer_.url.substr(5)}}, "does not begin with https://"},
      {{{"p.audience", ""}}, "audience is missing"},
      {{{"p.audience", ""}, {"p.audience[]", list_of({""})}}, "has an empty item"},
      {{{"p.algorithms", "none"}}, "'none' is not RS"},
      {{{"p.algorithms[]", list_of({"RS256", "HS256"})}}, "'HS256' is not RS"},
      {{{"p.roles.team", ""}}, "no claim is mapped"},
      {{{"p.roles.team", "developers"}}, "is not CLAIM=VALUE"},
      {{{"p.roles.team", "groups = developers"}}, "has a space"},
      {{{"p.roles.team", "email=*@example.com"}}, "not at its end"},
      {{{"p.refresh-interval", "600"}}, "is not a duration"},
      {{{"p.ca-file", issuer_.dir / "ca.key"}}, "holds no certificate"},
      {{{"p.keys-file", issuer_.dir / "ca.crt"}}, "is not a JSON key set"},
      {{{"p.bearer-token-file", issuer_.dir / "ca.crt"}}, "one token on one line"},
      {{{"a:b.audience", "x"}}, "no colon"},
      {{{"q.issuer", issuer_.url}, {"q.audience", "x"}, {"q.roles.a", "a=b"}}, "the same issuer"}};
  for (const auto& [changes, error] : kCases) EXPECT_PRED2(has, try_to_use(changes), error);
}

// ---- With the real clock

TEST_F(Oidc, PassesQuoratePluginCheck) {
  now_ = time(nullptr);
  const std::string token = key_.sign(claims());
  const Ended ended =
      run_auth_check(oidc_file(), {"p.issuer=" + issuer_.url, "p.audience[]=quorate", "p.audience[]=other",
                                   "p.roles.team=sub=ann", "p.ca-file=" + issuer_.dir / "ca.crt",
                                   "--token=" + token, "--user=oidc", "--password=" + token});
  EXPECT_EQ(ended.code, 0) << ended.out << ended.err;
  EXPECT_PRED2(has, ended.out, "auth-oidc passes: 10 proved");
}

TEST_F(Oidc, AWatchEndsWithItsTokenOrItsLogin) {
  AuthMember member("[[auth]]\nplugin = 'auth-oidc'\n[auth.options.p]\nissuer = '" + issuer_.url +
                        "'\nca-file = '" + issuer_.dir / "ca.crt" +
                        "'\naudience = 'quorate'\nroles.team = 'sub=ann'\n",
                    {"--auth-token-ttl=4"});
  member.start();
  now_ = time(nullptr);
  const std::string events = member.watch_team_key(key_.sign(claims({{"exp", now_ + 6}})));
  EXPECT_PRED2(has, events, "log in, and watch again");
  EXPECT_PRED2(has, member.watch_team_key(member.login("oidc", key_.sign(claims()))),
               "log in, and watch again");
}

TEST_F(Oidc, TheLogOfAFailedLoginDoesNotSpellAnUnknownName) {
  AuthMember member("[[auth]]\nplugin = 'auth-oidc'\n[auth.options.p]\nissuer = '" + issuer_.url +
                    "'\nca-file = '" + issuer_.dir / "ca.crt" +
                    "'\naudience = 'quorate'\nroles.team = 'sub=ann'\n");
  member.start();
  EXPECT_PRED2(has, member.login("e", "secret"), kLoginFailed);
  EXPECT_EQ(member.stop(), 0);
  EXPECT_PRED2(has, member.log(), R"("cause":"no auth plugin knows the user")");
}

TEST_F(Oidc, StockClientsPassATokenAsATokenOrAsThePassword) {
  now_ = time(nullptr);
  // The member's plugins.toml lies in a folder beside the issuer's.
  const std::string relative = ".." + issuer_.dir.path().substr(issuer_.dir.path().rfind('/')) + "/ca.crt";
  AuthMember member("[[auth]]\nplugin = 'auth-oidc'\n[auth.options.p]\nissuer = '" + issuer_.url +
                    "'\nca-file = '" + relative +
                    "'\naudience = ['quorate']\nroles.team = ['groups=x', 'groups=developers']\n");
  issuer_.serve("/keys", "", "503 Down");
  member.start();
  const std::string token = key_.sign(claims()), expired = key_.sign(claims({{"exp", now_ - 1}}));
  EXPECT_PRED2(has, member.put_team_key(token), "cannot fetch the keys");
  EXPECT_EQ(member.etcdctl({"--user=root:root-secret", "put", "a", "b"}), "OK\n");

  issuer_.publish({key_.jwk()});
  ASSERT_TRUE(wait_until(kLimit, [&] { return member.put_team_key(token) == "ok"; })) << member.log();
  EXPECT_EQ(member.put_team_key("Bearer " + token), "ok");
  EXPECT_PRED2(has, member.put_team_key(expired), "invalid auth token");
  EXPECT_EQ(member.etcdctl({"--user=oidc:" + token, "put", "/team/a", "b"}), "OK\n");
  EXPECT_PRED2(has, member.etcdctl({"--user=oidc:" + token, "put", "/other", "b"}), kDenied);
  EXPECT_PRED2(has, member.etcdctl({"--user=oidc:" + expired, "get", "/team/a"}), kLoginFailed);
  EXPECT_PRED2(has, member.etcdctl({"--user=root:" + token, "get", "/team/a"}), kLoginFailed);
  const std::string as_root = key_.sign(claims({{"sub", "root"}}));
  EXPECT_PRED2(has, member.call("auth/user/list", "{}", as_root), kDenied);
  EXPECT_EQ(member.stop(), 0) << member.log();
  EXPECT_PRED2(has, member.log(), R"(as a password","reason":"provider p: the token has expired")");
  EXPECT_FALSE(has(member.log(), token.substr(token.rfind('.'))));
}

}  // namespace
}  // namespace quorate::test
