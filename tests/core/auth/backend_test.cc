// The host's AuthBackend in one process: bcrypt, plugins, auth-jwt, the audit log and the flags.
#include "host/auth/backend.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <openssl/hmac.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "core/auth/jwt_keys.h"
#include "host/auth/bcrypt.h"
#include "host/auth/refusal_cache.h"
#include "host/auth/token_cache.h"
#include "host/plugins/plugins.h"
#include "libs/io/loop/loop.h"
#include "libs/settings/config_auth.h"
#include "quorate/plugin/auth.h"
#include "quorate/plugin/base64.h"
#include "support/plugin_host.h"
#include "support/tls/pki.h"

namespace quorate::host {
namespace {

using plugin::Code;
using plugin::Status;
using quorate::test::Millis;
using quorate::test::OptionList;
using quorate::test::read_text;
using quorate::test::split_lines;
using quorate::test::TempDir;
using quorate::test::wait_until;
using quorate::test::write_jwt_keys;
using quorate::test::write_text;

std::string text_of(const Status& status) {
  return status.ok() ? "ok" : std::string(plugin::code_name(status.code())) + ": " + status.text();
}

// ---- bcrypt

TEST(Bcrypt, MakesSaltedHashesInEtcdsFormat) {
  std::string hash, again;
  ASSERT_TRUE(bcrypt_hash("secret", 5, &hash).ok());
  ASSERT_TRUE(bcrypt_hash("secret", 5, &again).ok());
  EXPECT_EQ(hash.substr(0, 7), "$2a$05$");
  EXPECT_NE(hash, again);
  EXPECT_TRUE(bcrypt_check("secret", hash, 4).ok());
  for (const char* wrong : {"", "secre", "secret "})
    EXPECT_EQ(bcrypt_check(wrong, hash, 4).code(), Code::kInvalid);
}

// libcrypt's own $2a$ gives another hash for this password than etcd's does.
TEST(Bcrypt, ReadsEveryPrefixAsEtcdDoes) {
  for (const std::string prefix : {"$2a$", "$2b$", "$2x$", "$2y$", "$2$"})
    EXPECT_TRUE(
        bcrypt_check("\xff\xff\xa3", prefix + "05$/OK.fbVrR/bpIqNJ5ianF.CE5elHaaO4EbggVDjb8P19RukzXSM3e", 4)
            .ok());
}

TEST(Bcrypt, SetsNoPasswordThatItWouldTruncate) {
  const std::string longest(72, 'p');
  std::string hash;
  EXPECT_EQ(text_of(bcrypt_hash(longest + "x", 4, &hash)),
            "invalid: bcrypt: password length exceeds 72 bytes");
  EXPECT_EQ(text_of(bcrypt_hash({"a\0b", 3}, 4, &hash)), "invalid: bcrypt: password contains a NUL byte");
  ASSERT_TRUE(bcrypt_hash(longest, 4, &hash).ok());
  EXPECT_TRUE(bcrypt_check(longest, hash, 4).ok());
  EXPECT_TRUE(bcrypt_check(longest + "x", hash, 4).ok()) << "etcd 3.4 has stored this hash for it";
  EXPECT_TRUE(bcrypt_check(longest, hash + "\n", 4).ok());
  EXPECT_FALSE(bcrypt_check(longest.substr(1), hash, 4).ok());
  ASSERT_TRUE(bcrypt_hash("a", 4, &hash).ok());
  EXPECT_FALSE(bcrypt_check({"a\0b", 3}, hash, 4).ok());
}

TEST(Bcrypt, AMalformedOrTooExpensiveHashMatchesNothing) {
  std::string hash;
  ASSERT_TRUE(bcrypt_hash("", 4, &hash).ok());
  for (const std::string& wrong : {std::string(), std::string("*0"), hash.substr(0, 29), hash.substr(0, 59),
                                   std::string("$2"), "$3a$" + hash.substr(4), "$2a$99" + hash.substr(6)})
    EXPECT_EQ(bcrypt_check("", wrong, 4).code(), Code::kInvalid) << wrong;
  EXPECT_EQ(
      text_of(bcrypt_check("", "$2a$31" + hash.substr(6), 4)),
      "unsupported: the password hash has bcrypt cost 31; set the password again, or raise --bcrypt-cost");
}

// ---- Plugins

class Backend : public testing::Test {
 protected:
  Status add(const std::string& name, const std::string& path, const OptionList& given) {
    AuthPlugin entry;
    entry.name = name;
    Status status = quorate::test::load_plugin(path).create(host_.get(), given.view(), entry.root.out());
    if (!status.ok()) return status;
    if (auto* setup = entry.query<plugin::AuthSetup>()) status = setup->load();
    if (!status.ok()) return status;
    options_.plugins.push_back(entry);
    backend_ = HostAuthBackend::make(&executor_, options_);
    return {};
  }
  void add_directory(const std::string& name, const OptionList& given = {}) {
    ASSERT_TRUE(add(name, quorate::test::kSamplePlugin, given).ok());
  }
  std::string use_jwt(const OptionList& given) {
    options_.plugins.clear();
    return text_of(add("jwt", quorate::test::plugin_path(QUORATE_BINARY_DIR, "auth-jwt"), given));
  }

  // "name@revision", or for an external user "name@revision:group,group,", or the error.
  static std::string show(const Status& status, const Principal& principal) {
    if (!status.ok()) return text_of(status);
    std::string text =
        principal.name + "@" + std::to_string(principal.auth_revision) + (principal.external ? ":" : "");
    for (const std::string& group : principal.groups) text.append(group).append(",");
    return text;
  }
  AuthBackend::PrincipalDone collect() {
    return [this](const Status& status, const Principal& principal) {
      results_.push_back(show(status, principal));
    };
  }
  std::string wait(size_t count = 1) {
    EXPECT_TRUE(results_.empty()) << "a callback ran before its method returned";
    while (results_.size() < count) executor_.turn(true);
    std::string all;
    for (const std::string& result : std::exchange(results_, {}))
      all.append(all.empty() ? "" : " ").append(result);
    return all;
  }
  std::string login(const std::string& name, const std::string& password = "directory-secret") {
    backend_->verify_password(name, password, collect());
    return wait();
  }
  std::string verify(const std::string& token) {
    backend_->verify_token(token, collect());
    return wait();
  }
  std::string issue(const Principal& principal) {
    backend_->issue_token(principal, [this](const Status& status, const std::string& token) {
      results_.push_back(status.ok() ? token : text_of(status));
    });
    return wait();
  }
  std::string identify() {
    Principal principal;
    const Status status = backend_->identify({}, &principal);
    return show(status, principal);
  }

  void SetUp() override { executor_.turn(false); }

  TempDir dir_;
  const plugin::Ref<quorate::test::PluginHost> host_ =
      plugin::make<quorate::test::PluginHost>(&machine().files, nullptr, &machine().clock);
  AsioExecutor executor_;
  AuthBackendOptions options_{.bcrypt_cost = 4, .plugin_timeout_ns = 60'000'000'000};
  std::unique_ptr<HostAuthBackend> backend_ = HostAuthBackend::make(&executor_, options_);
  std::vector<std::string> results_;
};

TEST_F(Backend, RemembersARefusalIfAskedButNeverAnOutage) {
  add_directory("a");
  std::set<std::string> refusals, outages;
  for (int i = 0; i < 300; ++i) {
    refusals.insert(verify("dir:remember"));
    outages.insert(verify("dir:remember-down"));
  }
  EXPECT_LT(refusals.size(), 100u);
  EXPECT_EQ(outages.size(), 300u);
  EXPECT_FALSE(refusals.contains(verify("dir:remember2")));
  EXPECT_EQ(backend_->counts()["a"].refusals, 301u);
  EXPECT_EQ(backend_->counts()["a"].errors, 300u);
}

TEST_F(Backend, OnlyASuccessEndsAStreakOfErrors) {
  add_directory("a");
  const auto is_failing = [&] { return backend_->counts()["a"].failing_seconds > 0; };
  for (int i = 0; i < 2; ++i) login("alice", "wrong");
  EXPECT_FALSE(is_failing());
  for (int i = 0; i < 2; ++i) verify("dir:down");
  login("alice", "wrong");
  EXPECT_TRUE(is_failing());
  verify("dir:alice");
  EXPECT_FALSE(is_failing());
}

TEST(RefusalCache, IsBoundedInTimeAndSize) {
  RefusalCache cache;
  for (size_t i = 0; i <= RefusalCache::kMaxEntries; ++i)
    cache.insert(std::to_string(i), Status(Code::kInvalid), 0);
  EXPECT_EQ(cache.find("0", 0), nullptr);
  EXPECT_NE(cache.find("1", 999'999'999), nullptr);
  EXPECT_EQ(cache.find("1", 1'000'000'000), nullptr);
}

TEST_F(Backend, AnIssuerThatWouldDropARecheckFailsTheLogin) {
  add_directory("a", {{"issuer", "true"}});
  EXPECT_EQ(issue({.name = "ann"}), "dir:ann");
  EXPECT_TRUE(issue({.name = "ann", .needs_recheck = true}).starts_with("unsupported"));
}

TEST_F(Backend, HashesAndChecksOffTheLoop) {
  backend_->hash_password("secret",
                          [this](const Status&, const std::string& hash) { results_.push_back(hash); });
  const std::string hash = wait();
  EXPECT_EQ(hash.substr(0, 7), "$2a$04$");
  backend_->check_password("secret", hash, [this](const Status& s) { results_.push_back(text_of(s)); });
  EXPECT_EQ(wait(), "ok");
  EXPECT_FALSE(backend_->verifies_passwords() || backend_->verifies_tokens() || backend_->issues_tokens() ||
               backend_->audits());
}

TEST_F(Backend, ACallThatHangsStaysVisibleAfterItsTimeout) {
  options_.plugin_timeout_ns = 500'000'000;
  for (const char* user : {"stuck", "silent"}) {
    options_.plugins.clear();
    add_directory("a");
    const auto age = [&] { return backend_->oldest_call_seconds().at("a"); };
    for (const char* completed : {"ann", "later", "down", "drop"}) login(completed);
    EXPECT_TRUE(wait_until(Millis(30000), [&] { return age() == 0; }));
    EXPECT_EQ(login(user), "retryable: plugin a: did not answer within 500 ms");
    EXPECT_GT(age(), 0) << user;
  }
}

TEST_F(Backend, TheFirstResultOfAPluginCounts) {
  add_directory("a");
  EXPECT_EQ(login("ann"), "ann@0:team,1,");
  EXPECT_EQ(login("later"), "later@0:team,2,");
  EXPECT_EQ(login("reject-first"), "invalid: plugin a: first answer");
  EXPECT_EQ(login("ann", "guess"), "invalid: plugin a: wrong password");
  EXPECT_EQ(login("ann", ""), "invalid: the password is empty");
}

TEST_F(Backend, OnlyNotFoundPassesARequestOn) {
  add_directory("a", {{"prefix", "d"}});
  add_directory("b");
  EXPECT_EQ(login("ann"), "ann@0:team,1,");
  EXPECT_EQ(login("down"), "io: plugin a: the directory is down");
  EXPECT_EQ(verify("other"), "not_found: plugin b: not_found");
}

TEST_F(Backend, APluginThatReturnsNonsenseLetsNobodyIn) {
  add_directory("a", {{"issuer", "true"}});
  const std::pair<std::string, std::string> kCases[] = {
      {"empty-name", "answered with a name that is empty or over 1024 bytes"},
      {"huge-name", "answered with a name that is empty or over 1024 bytes"},
      {"empty-group", "answered with a group that is empty or over 1024 bytes"},
      {"many-groups", "answered with more than 256 groups"},
      {"drop", "dropped the request without an answer"},
      {"reject-ok", "rejected with the status ok"}};
  for (const auto& [name, error] : kCases) {
    EXPECT_EQ(login(name), "internal: plugin a: " + error);
    EXPECT_EQ(verify("dir:" + name), "internal: plugin a: " + error);
  }
  EXPECT_EQ(login("local"), "internal: plugin a: answered a login with a user of the cluster");
  EXPECT_EQ(verify("dir:expired"), "invalid: plugin a: the token has expired");
  EXPECT_EQ(verify(std::string(20000, 'x')), "invalid: the token is too long");
  EXPECT_EQ(issue({.name = "ann"}), "dir:ann");
  EXPECT_EQ(issue({.name = "a\nb"}),
            "internal: plugin a: issued a token that is empty or not printable ASCII");
  EXPECT_TRUE(
      issue({.name = std::string(20000, 'x')}).starts_with("internal: plugin a: issued a token of over"));
}

TEST_F(Backend, APluginThatDoesNotRespondTimesOut) {
  options_.plugin_timeout_ns = 20'000'000;
  add_directory("a");
  EXPECT_EQ(login("silent"), "retryable: plugin a: did not answer within 20 ms");
  EXPECT_EQ(verify("dir:silent"), "retryable: plugin a: did not answer within 20 ms");
}

TEST_F(Backend, NoCallbackRunsAfterStop) {
  add_directory("a");
  backend_->verify_password("ann", "directory-secret", collect());
  backend_->verify_token("dir:silent", collect());
  backend_->stop();
  backend_->verify_password("ann", "", collect());
  backend_.reset();
  executor_.turn(false);
  EXPECT_TRUE(results_.empty());
}

TEST_F(Backend, VerifiesATokenOnceIfItHasAnExpiryTime) {
  add_directory("a");
  backend_->verify_token("dir:cached", collect());
  backend_->verify_token("dir:cached", collect());
  EXPECT_EQ(wait(2), "cached@0:team,1, cached@0:team,1,");
  EXPECT_EQ(verify("dir:cached"), "cached@0:team,1,");
  EXPECT_EQ(verify("dir:ann"), "ann@0:team,2,");
  EXPECT_EQ(verify("dir:ann"), "ann@0:team,3,");
}

TEST(TokenCache, ForgetsExpiredAndLeastRecentlyUsedTokens) {
  TokenCache cache(4096);
  cache.insert("used", {.name = "ann"}, 100);
  for (int i = 0; i < 100; ++i) {
    cache.insert(std::to_string(i), {.name = "bob"}, 100);
    ASSERT_NE(cache.find("used", 99), nullptr);
  }
  EXPECT_EQ(cache.find("0", 99), nullptr);
  EXPECT_NE(cache.find("99", 99), nullptr);
  EXPECT_EQ(cache.find("used", 100), nullptr);
}

TEST_F(Backend, AsksIdentityPlugins) {
  EXPECT_EQ(identify(), "not_found: ");
  const std::pair<std::string, std::string> kCases[] = {
      {"local", "local@0"},
      {"down", "io: plugin a: the directory is down"},
      {"drop", "internal: plugin a: answered ok without a principal"},
      {"many-groups", "internal: plugin a: answered with more than 256 groups"}};
  for (const auto& [name, expected] : kCases) {
    options_.plugins.clear();
    add_directory("a", {{"identity", name}});
    EXPECT_EQ(identify(), expected);
  }
}

TEST_F(Backend, AnyErrorOfAnAuthorizerDenies) {
  add_directory("a");
  const KeyAccess keys[] = {{"frozen", "", false}, {"frozen", "", true}};
  EXPECT_EQ(text_of(backend_->authorize({.name = "ann"}, {}, "/m", {keys, 1})), "ok");
  EXPECT_EQ(text_of(backend_->authorize({.name = "ann"}, {}, "/m", keys)),
            "not_found: plugin a: the key is frozen");
}

// ---- auth-jwt

using Jwt = Backend;

std::string base64url(const std::string& bytes) {
  std::string text;
  plugin::append_base64(bytes, &text, plugin::Base64::kUrl);
  return text;
}

std::string hs256(const std::string& secret, const std::string& claims) {
  const std::string text = base64url(R"({"alg":"HS256","typ":"JWT"})") + "." + base64url(claims);
  std::string mac(32, '\0');
  HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
       reinterpret_cast<const uint8_t*>(text.data()), text.size(), reinterpret_cast<uint8_t*>(mac.data()),
       nullptr);
  return text + "." + base64url(mac);
}

constexpr char kRootClaims[] = R"({"username":"root","revision":3})";

TEST_F(Jwt, EveryMethodVerifiesItsOwnTokensAndNoAlteredOne) {
  for (const std::string method : quorate::test::kSignMethods) {
    SCOPED_TRACE(method);
    const std::string keys = write_jwt_keys(method, dir_ / method);
    ASSERT_EQ(use_jwt({{"sign-method", method}, {"priv-key", keys + ".key"}}), "ok");
    const std::string token = issue({.name = "ann \"\u00e4\"", .auth_revision = 7});
    const std::string external = issue({.name = "root", .external = true, .groups = {"a", "b"}});
    if (method[0] != 'H') {
      ASSERT_EQ(use_jwt({{"sign-method", method}, {"pub-key", keys + ".pub"}}), "ok");
      EXPECT_TRUE(issue({.name = "ann"})
                      .starts_with("unsupported: plugin jwt: token signing attempted with verify-only key"));
    }
    EXPECT_EQ(verify(token), "ann \"\u00e4\"@7");
    EXPECT_EQ(verify(external), "root@0:a,b,");
    const size_t first = token.find('.') + 1, last = token.rfind('.');
    for (const std::string& altered :
         {token.substr(0, first) + base64url(kRootClaims) + token.substr(last), token.substr(0, last + 1),
          token.substr(0, last + 5), token + "AAAA", token + "="})
      EXPECT_EQ(verify(altered), "not_found: plugin jwt: the token's signature does not match the key");
  }
}

TEST_F(Jwt, TheMethodIsPinned) {
  const std::string keys = write_jwt_keys("RS256", dir_ / "k");
  ASSERT_EQ(use_jwt({{"sign-method", "RS512"}, {"priv-key", keys + ".key"}}), "ok");
  const std::string other = issue({.name = "root", .auth_revision = 3});
  ASSERT_EQ(use_jwt({{"sign-method", "RS256"}, {"pub-key", keys + ".pub"}}), "ok");
  for (const std::string& token : {other, hs256(read_text(keys + ".pub"), kRootClaims),
                                   base64url(R"({"alg":"none"})") + "." + base64url(kRootClaims) + "."})
    EXPECT_EQ(verify(token), "not_found: plugin jwt: the token is not signed with RS256");
  EXPECT_TRUE(verify(std::string(15000, '.')).starts_with("not_found: "));  // CVE-2025-30204
  for (const char* token : {"x", ".", "..", "a.b.c", "e30.e30.e30.e30", "\xff.\xff.\xff"})
    EXPECT_TRUE(verify(token).starts_with("not_found: plugin jwt: the token is not a JWT")) << token;
}

TEST_F(Jwt, ASignedTokenNeedsValidClaims) {
  write_text(dir_ / "secret", "shared\n");
  ASSERT_EQ(use_jwt({{"sign-method", "HS256"}, {"priv-key", dir_ / "secret"}}), "ok");
  const std::pair<std::string, std::string> kCases[] = {
      {"{}", "has no exp claim"},
      {R"({"username":"a","revision":3})", "has no exp claim"},
      {R"({"exp":1e12})", "has no username claim"},
      {R"({"exp":1e12,"username":7,"revision":3})", "has no username claim"},
      {R"({"exp":1e12,"username":"","revision":3})", "has no username claim"},
      {R"({"exp":1e12,"username":"a"})", "has no revision claim"},
      {R"({"exp":1e12,"username":"a","revision":0})", "has no revision claim"},
      {R"({"exp":1e12,"username":"a","revision":-1})", "has no revision claim"},
      {R"({"exp":1e12,"username":"a","revision":"3"})", "has no revision claim"},
      {R"({"username":"a","revision":3,"exp":1000})", "has expired"},
      {R"({"username":"a","revision":3,"exp":"never"})", "has no exp claim"},
      {R"({"username":"a","revision":3,"exp":1e13,"nbf":1e12})", "is not valid yet"}};
  for (const auto& [claims, error] : kCases)
    EXPECT_EQ(verify(hs256("shared\n", claims)), "invalid: plugin jwt: the token " + error) << claims;
  EXPECT_EQ(verify(hs256("shared\n", R"({"username":"a","revision":3.0,"exp":1e12,"groups":["root"]})")),
            "a@3");
}

TEST_F(Jwt, ACachedTokenExpires) {
  write_text(dir_ / "secret", "shared");
  ASSERT_EQ(use_jwt({{"sign-method", "HS256"}, {"priv-key", dir_ / "secret"}, {"ttl", "0m1.1s"}}), "ok");
  const std::string token = issue({.name = "ann", .auth_revision = 1});
  EXPECT_TRUE(wait_until(Millis(20000),
                         [&] { return verify(token) == "invalid: plugin jwt: the token has expired"; }));
}

// etcd 3.4, which the other tests compare with, has no EdDSA.
TEST_F(Jwt, AcceptsAnEdDsaTokenOfEtcd371) {
  const std::string data = QUORATE_SOURCE_DIR "/tests/core/auth/testdata/eddsa-3.7.1";
  ASSERT_EQ(use_jwt({{"sign-method", "EdDSA"}, {"pub-key", data + ".pub"}}), "ok");
  EXPECT_EQ(verify(split_lines(read_text(data + ".token")).at(0)), "root@3");
}

TEST_F(Jwt, ReadsKeysAsPeopleSaveThem) {
  const auto credential = quorate::test::Credential::authority("issuer", true);
  std::string key = "\xef\xbb\xbf" + credential.key_pem;
  quorate::test::replace_all(&key, "\n", "\r\n");
  write_text(dir_ / "key", key);
  write_text(dir_ / "certificate", credential.cert_pem);
  const std::unique_ptr<BIO, decltype(&BIO_free)> pkcs1(BIO_new_file((dir_ / "pkcs1").c_str(), "w"),
                                                        BIO_free);
  PEM_ASN1_write_bio(
      [](const void* k, uint8_t** out) { return i2d_PublicKey(static_cast<const EVP_PKEY*>(k), out); },
      "RSA PUBLIC KEY", pkcs1.get(), credential.key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  BIO_flush(pkcs1.get());
  for (const char* file : {"certificate", "pkcs1"})
    EXPECT_EQ(use_jwt({{"sign-method", "RS256"}, {"priv-key", dir_ / "key"}, {"pub-key", dir_ / file}}), "ok")
        << file;
}

TEST_F(Jwt, WrongOptionsEndTheStart) {
  const std::string a = write_jwt_keys("ES256", dir_ / "a"), b = write_jwt_keys("ES256", dir_ / "b");
  write_text(dir_ / "empty", "");
  const auto expect = [this](const OptionList& given, const std::string& part) {
    const std::string error = use_jwt(given);
    EXPECT_NE(error.find(part), std::string::npos) << error;
  };
  expect({{"priv-key", a + ".key"}}, "sign-method is missing");
  expect({{"sign-method", "none"}}, "'none' is not one of HS256");
  expect({{"sign-method", "ES256"}}, "priv-key is missing");
  expect({{"sign-method", "HS256"}, {"pub-key", a + ".pub"}}, "needs the option priv-key");
  expect({{"sign-method", "HS256"}, {"priv-key", dir_ / "empty"}}, "is empty");
  expect({{"sign-method", "\"HS256\""}, {"priv-key", '"' + dir_ / "empty" + '"'}}, "is empty");
  ASSERT_EQ(mkfifo((dir_ / "pipe").c_str(), 0600), 0);
  expect({{"sign-method", "HS256"}, {"priv-key", dir_ / "pipe"}}, "is empty");
  expect({{"sign-method", "HS256"}, {"priv-key", dir_ / "absent"}}, "No such file");
  expect({{"sign-method", "ES256"}, {"priv-key", a + ".pub"}}, "holds no unencrypted private key");
  expect({{"sign-method", "ES384"}, {"priv-key", a + ".key"}},
         "ES384 needs a key of type EC on the curve secp384r1");
  expect({{"sign-method", "RS256"}, {"pub-key", a + ".pub"}}, "pub-key: RS256 needs a key of type RSA");
  expect({{"sign-method", "ES256"}, {"priv-key", a + ".key"}, {"pub-key", b + ".pub"}}, "do not match");
  for (const char* ttl : {"300", "-5m", "0s", "5d", "1..2s", "m"})
    expect({{"ttl", ttl}}, "is not a positive duration");
}

// ---- Flags

TEST(AuthFlags, BecomeOptions) {
  Config config;
  Action action{};
  ASSERT_EQ(read_config({"--auth-token=jwt,pub-key=k.pub,sign-method=RS256,new=1", "--auth-token-ttl=7",
                         "--bcrypt-cost=3"},
                        {}, &config, &action)
                .message,
            "");
  EXPECT_EQ(config.node.auth_token_ttl_ns, 7'000'000'000u);
  EXPECT_EQ(bcrypt_cost(config), 10u);
  PluginsConfig plugins = builtin_plugins();
  add_jwt_options(config, &plugins);
  const std::vector<std::pair<std::string, std::string>> expected = {
      {"pub-key", std::filesystem::absolute("k.pub")}, {"sign-method", "RS256"}};
  EXPECT_EQ(plugins.auth.front().request.name, "jwt");
  EXPECT_EQ(plugins.auth.front().request.options, expected);
  for (const char* wrong : {"--auth-token=jtw", "--auth-token=jwt,RS256", "--auth-token=jwt,ttl=1m,ttl=2m"}) {
    Config other;
    EXPECT_TRUE(read_config({wrong}, {}, &other, &action).message.starts_with("--auth-token: ")) << wrong;
  }
}

// ---- The audit log

TEST(AuditLog, CountsWhatASlowReaderMisses) {
  const TempDir dir;
  ASSERT_EQ(mkfifo((dir / "pipe").c_str(), 0600), 0);
  const int reader = open((dir / "pipe").c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  AuditLog log(8192);
  ASSERT_TRUE(log.open({.output = dir / "pipe"}, nullptr).ok());
  constexpr uint64_t kRecords = 20000;
  for (uint64_t i = 0; i < kRecords; ++i) log.write(R"({"user":"ann"})");
  std::string text;
  uint64_t written = 0, dropped = 0;
  EXPECT_TRUE(wait_until(Millis(20000),
                         [&] {
                           char buffer[4096];
                           for (ssize_t n = 0; (n = read(reader, buffer, sizeof buffer)) > 0;)
                             text.append(buffer, static_cast<size_t>(n));
                           written = dropped = 0;
                           for (const std::string& line : split_lines(text)) {
                             if (line.starts_with("{\"ts\":\"2") && line.ends_with("Z\",\"user\":\"ann\"}"))
                               ++written;
                             if (const size_t at = line.find("\"dropped\":"); at != std::string::npos)
                               dropped += std::stoull(line.substr(at + 10));
                           }
                           return written + dropped == kRecords;
                         }))
      << written << " + " << dropped;
  EXPECT_GT(written, 0u);
  EXPECT_GT(dropped, 0u);
  close(reader);
}

TEST(AuditLog, CountsWhatItCouldNotWrite) {
  const TempDir dir;
  const auto errors = plugin::make<quorate::test::LogLines>();
  std::filesystem::create_symlink("/dev/full", dir / "audit");
  AuditLog log;
  ASSERT_TRUE(log.open({.output = dir / "audit"}, errors).ok());
  log.write(R"({"n":1})");
  ASSERT_TRUE(wait_until(Millis(20000), [&] { return !errors->lines().empty(); }));
  EXPECT_NE(errors->lines()[0].find("cannot write the audit log"), std::string::npos);
  std::filesystem::remove(dir / "audit");
  log.reopen();
  log.close();
  EXPECT_TRUE(read_text(dir / "audit").ends_with("\"dropped\":1}\n")) << read_text(dir / "audit");
}

}  // namespace
}  // namespace quorate::host
