// Users, roles, tokens and the audit log with the real program, etcdctl and etcd.
//
//   QUORATE_RECORD=1   writes the recording anew, from QUORATE_ETCD_NEW and etcdctl 3.4
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>
#include <signal.h>

#include <filesystem>
#include <future>

#include "core/auth/jwt_keys.h"
#include "quorate/plugin/abi.h"
#include "support/e2e/ctl_script.h"
#include "support/tls/pki.h"

namespace quorate::test {
namespace {

namespace fs = std::filesystem;

constexpr char kDenied[] = "etcdserver: permission denied";
constexpr char kInvalidToken[] = "etcdserver: invalid auth token";
constexpr char kLoginFailed[] = "etcdserver: authentication failed, invalid user ID or password";
constexpr char kPassword[] = "canary-password-7f3a";

std::string data_file(const std::string& name) {
  return QUORATE_SOURCE_DIR "/tests/core/auth/testdata/" + name;
}
bool has(const std::string& text, const std::string& part) { return text.find(part) != std::string::npos; }

// A single member, and a client that takes requests as text.
class Member {
 public:
  explicit Member(std::vector<std::string> flags = {}, const ServerKind& kind = quorate())
      : server(kind, {std::move(flags), ""}) {
    std::vector<std::string>& all = server.setup().flags;
    all.insert(all.begin(), "--bcrypt-cost=4");
    if (!kind.ours) all.insert(all.end(), {"--heartbeat-interval=10", "--election-timeout=100"});
  }

  void start() {
    if (!server.start()) throw std::runtime_error("the member does not start:\n" + server.log());
    caller_ = std::make_unique<UnaryCaller>(server.connect());
  }

  // "ok", the token of a login, or the error's text.
  std::string call(const std::string& method, const std::string& text, const std::string& token = "") {
    const auto request = caller_->request_of(method);
    if (!google::protobuf::TextFormat::ParseFromString(text, request.get())) throw std::runtime_error(text);
    std::multimap<std::string, std::string> metadata;
    if (!token.empty()) metadata.emplace("token", token);
    const UnaryCaller::Answer result = caller_->call(method, *request, metadata);
    if (!result.status.ok()) return result.status.error_message();
    const auto* login = dynamic_cast<const etcdserverpb::AuthenticateResponse*>(result.message.get());
    return login != nullptr ? login->token() : "ok";
  }
  std::string login(const std::string& name, const std::string& password = kPassword) {
    return call("Authenticate", "name: '" + name + "' password: '" + password + "'");
  }
  std::string put(const std::string& key, const std::string& token) {
    return call("Put", "key: '" + key + "' value: 'canary-value'", token);
  }

  // root, and ann with the role "team", which may read and write /team/.
  void start_with_users() {
    start();
    const std::string password = std::string(" password: '") + kPassword + "'";
    const std::pair<std::string, std::string> steps[] = {
        {"UserAdd", "name: 'root'" + password},
        {"UserAdd", "name: 'ann'" + password},
        {"RoleAdd", "name: 'team'"},
        {"RoleGrantPermission",
         "name: 'team' perm { permType: READWRITE key: '/team/' range_end: '/team0' }"},
        {"UserGrantRole", "user: 'root' role: 'root'"},
        {"UserGrantRole", "user: 'ann' role: 'team'"},
        {"AuthEnable", ""}};
    for (const auto& [method, text] : steps)
      if (const std::string result = call(method, text); result != "ok") throw std::runtime_error(result);
  }

  void add_directory_plugin(const std::string& options = "") {
    const std::string file = server.folder() + "/auth.toml";
    write_text(file, std::string("[[auth]]\nplugin = 'auth-directory'\npath = '") + kSamplePlugin +
                         "'\n[auth.options]\n" + options);
    server.setup().flags.push_back("--plugins=" + file);
  }

  Server server;

 private:
  std::unique_ptr<UnaryCaller> caller_;
};

std::string jwt_flag(const std::string& method, const std::string& keys) {
  return "--auth-token=jwt,sign-method=" + method + ",priv-key=" + keys + ".key,pub-key=" + keys +
         ".pub,ttl=10m";
}

// ---- Plugins that fail

TEST(PluginCrash, IsLoggedWithThePluginTheSignalAndAStack) {
  const std::tuple<const char*, int, std::string> cases[] = {{"null-pointer", SIGSEGV, "SIGSEGV"},
                                                             {"null-function", SIGSEGV, "SIGSEGV"},
                                                             {"stack-overflow", SIGSEGV, "SIGSEGV"},
                                                             {"thread-throws", SIGABRT, "SIGABRT"},
                                                             {"abort", SIGABRT, "SIGABRT"}};
  for (const auto& [user, signal, signal_name] : cases) {
    // A sanitizer reports the others too, which fails the run.
    if (*plugin::this_sanitizer() != 0 && signal != SIGABRT) continue;
    Member member;
    const std::string file = member.server.folder() + "/member.log";
    member.server.setup().flags.push_back("--log-outputs=stderr," + file);
    member.add_directory_plugin();
    member.start_with_users();
    member.login(user, "directory-secret");
    EXPECT_EQ(member.server.process().wait(Millis(30'000)), 128 + signal) << user;
    for (const std::string& log : {member.server.log(), read_text(file)}) {
      EXPECT_PRED2(has, log, R"("a plugin crashed","plugin":"auth-directory","signal":")" + signal_name);
      EXPECT_PRED2(has, log, "libauth-directory.so+0x");
    }
  }
}

TEST(PluginCrash, ACallOfExitIsLoggedAndIsNoRegularStop) {
  Member member;
  member.add_directory_plugin();
  member.start_with_users();
  member.server.process().signal(SIGTERM);
  EXPECT_EQ(member.server.process().wait(Millis(30'000)), 0);
  EXPECT_FALSE(has(member.server.log(), "exit()"));

  for (const char* user : {"exit", "quick-exit"}) {
    Member other;
    other.add_directory_plugin();
    other.start_with_users();
    other.login(user, "directory-secret");
    EXPECT_EQ(other.server.process().wait(Millis(30'000)), 1);
    EXPECT_PRED2(has, other.server.log(), R"x("a plugin called exit()","plugin":"auth-directory")x");
  }
}

TEST(PluginCrash, ASignalFromOutsideNamesNoPlugin) {
  Member member({"--log-format=console"});
  member.start();
  member.server.process().signal(SIGABRT);
  EXPECT_EQ(member.server.process().wait(Millis(30'000)), 128 + SIGABRT);
  EXPECT_PRED2(has, member.server.log(),
               "Z\tfatal\thost/crash\tanother process sent a fatal signal\t{\"signal\":\"SIGABRT\"");
}

// ---- etcdctl

Transcript play_script(const ServerKind& kind) {
  const Script script = read_script(data_file("users.ctl"));
  Server server(kind, {script.flags, ""});
  if (!server.start()) throw std::runtime_error(server.log());
  return run_ctl_script(script, server);
}

TEST(Etcdctl, PrintsWhatItPrintsWithEtcd371) {
  if (etcdctl().empty() || !etcdctl_is_34()) GTEST_SKIP() << "no etcdctl 3.4 (QUORATE_ETCDCTL)";
  const std::string path = data_file("recorded-3.7.1-etcdctl-3.4.txt");
  if (!env_or("QUORATE_RECORD", "").empty()) {
    ASSERT_FALSE(etcd_371().binary.empty()) << "set QUORATE_ETCD_NEW";
    save_recording(path, {{"users.ctl", play_script(etcd_371())}},
                   "What etcd 3.7.1 answers to users.ctl. Written by QUORATE_RECORD=1.");
    GTEST_SKIP() << "wrote " << path;
  }
  const auto differences = compare("users.ctl", load_recording(path).at("users.ctl"), play_script(quorate()));
  EXPECT_TRUE(differences.empty()) << describe(differences, "etcd 3.7.1", "quorate");
}

// ---- Users and roles

void expect_users(Member* member) {
  EXPECT_EQ(member->put("/team/k", ""), "etcdserver: user name is empty");
  EXPECT_EQ(member->login("ann", "guess"), kLoginFailed);
  const std::string ann = member->login("ann");
  EXPECT_EQ(member->put("/team/k", ann), "ok");
  EXPECT_EQ(member->put("/other", ann), kDenied);
  EXPECT_EQ(member->put("/other", member->login("root")), "ok");
}

TEST(Users, SurviveAKillAndAMigration) {
  Member member;
  member.start_with_users();
  member.server.kill9();
  member.start();
  expect_users(&member);
  ASSERT_EQ(member.server.stop(), 0);
  const Ended migrated =
      run({{quorate().binary, "migrate", "--data-dir", member.server.data_dir(), "--to", "storage-leveldb"},
           {},
           {}},
          Millis(60000));
  ASSERT_EQ(migrated.code, 0) << migrated.err;
  member.server.setup().engine = "storage-leveldb";
  member.start();
  expect_users(&member);
}

TEST(Users, APasswordThatBcryptWouldCutOffIsRefused) {
  Member member;
  member.start_with_users();
  const std::string root = member.login("root"), longest(72, 'p');
  EXPECT_PRED2(has, member.call("UserAdd", "name: 'u' password: '" + longest + "x'", root),
               "exceeds 72 bytes");
  EXPECT_PRED2(has, member.call("UserAdd", "name: 'u' password: 'a\\0b'", root), "NUL byte");
  EXPECT_EQ(member.call("UserAdd", "name: 'u' password: '" + longest + "'", root), "ok");
  EXPECT_EQ(member.login("u", longest.substr(1)), kLoginFailed);
  EXPECT_EQ(member.put("k", member.login("u", longest + "x")), kDenied)
      << "a login reads 72 bytes, as in etcd";
  EXPECT_EQ(member.put("k", member.login("u", longest)), kDenied);
}

TEST(Users, AnUnusedSimpleTokenExpires) {
  Member member({"--auth-token-ttl=1"});
  member.start_with_users();
  const std::string token = member.login("ann");
  std::this_thread::sleep_for(Millis(1500));  // asking meanwhile would keep it alive
  EXPECT_EQ(member.put("/team/k", token), kInvalidToken);
}

TEST(Users, TheClientCertificatesNameIsTheUser) {
  const std::string curl = find_program("curl");
  if (etcdctl().empty() || curl.empty()) GTEST_SKIP() << "needs etcdctl and curl";
  const TempDir dir;
  const Credential ca = Credential::authority("ca");
  const std::string trusted = ca.write(dir / "ca") + ".crt",
                    own = ca.issue({.common_name = "root"}).write(dir / "server");
  Member member({"--cert-file=" + own + ".crt", "--key-file=" + own + ".key", "--trusted-ca-file=" + trusted,
                 "--client-cert-auth"});
  const std::string url = "https://127.0.0.1:" + std::to_string(free_port());
  member.server.setup().flags.push_back("--listen-client-urls=" + member.server.client_url() + "," + url);
  member.start_with_users();
  const auto ctl = [&](const std::string& name, const std::string& key,
                       const std::string& flag = "--debug=false") {
    const std::string files = ca.issue({.common_name = name}).write(dir / name);
    const Ended ended =
        run({{etcdctl(), "--endpoints", url, "--cacert", trusted, "--cert", files + ".crt", "--key",
              files + ".key", "--dial-timeout=20s", "--command-timeout=20s", flag, "put", key, "v"},
             {"ETCDCTL_API=3"},
             {}});
    return ended.code == 0 ? ended.out : ended.err;
  };
  EXPECT_EQ(ctl("ann", "/team/k"), "OK\n");
  EXPECT_PRED2(has, ctl("ann", "/other"), kDenied);
  EXPECT_PRED2(has, ctl("stranger", "/team/k"), kDenied);
  EXPECT_EQ(ctl("root", "/other"), "OK\n");
  EXPECT_PRED2(has, ctl("root", "/other", std::string("--user=ann:") + kPassword),
               kDenied);  // a token comes first
  // CVE-2018-16886: the gateway must not act under the name of the server's own certificate, which is root.
  const auto http_status = [&](const std::string& name, const std::string& origin) {
    return run({{curl,
                 "-s",
                 "--noproxy",
                 "*",
                 "--http1.1",
                 "-o",
                 "/dev/null",
                 "-w",
                 "%{http_code}",
                 "-H",
                 "Origin: " + origin,
                 "--cacert",
                 trusted,
                 "--cert",
                 dir / (name + ".crt"),
                 "--key",
                 dir / (name + ".key"),
                 "-d",
                 R"({"key":"aw=="})",
                 url + "/v3/kv/put"},
                {},
                {}})
        .out;
  };
  EXPECT_EQ(http_status("ann", url), "403");
  EXPECT_EQ(http_status("root", url), "200");
  EXPECT_EQ(http_status("root", "https://other.example"), "403");
}

// ---- JWT

TEST(JwtServer, TokensAreInterchangeableWithEtcds) {
  const bool is_new = !etcd_371().binary.empty();
  const ServerKind& kind = is_new ? etcd_371() : etcd_34();
  if (kind.binary.empty()) GTEST_SKIP() << "no etcd (QUORATE_ETCD, QUORATE_ETCD_NEW)";
  const TempDir dir;
  std::vector<std::string> methods = {"HS384", "RS256", "PS256", "ES512"};
  if (is_new) methods.assign(std::begin(kSignMethods), std::end(kSignMethods));
  for (const std::string& method : methods) {
    SCOPED_TRACE(method);
    const std::string flag = jwt_flag(method, write_jwt_keys(method, dir / method));
    Member ours({flag}), theirs({flag}, kind);
    ours.start_with_users();
    theirs.start_with_users();
    EXPECT_EQ(theirs.put("/team/k", ours.login("ann")), "ok");
    EXPECT_EQ(ours.put("/team/k", theirs.login("ann")), "ok");
    EXPECT_EQ(ours.put("/other", theirs.login("ann")), kDenied);
  }
}

TEST(JwtServer, ATokenOutlivesARestartButNotAnAuthChange) {
  const TempDir dir;
  const std::string keys = write_jwt_keys("EdDSA", dir / "k");
  Member member({jwt_flag("EdDSA", keys)});
  member.start_with_users();
  const std::string ann = member.login("ann"), root = member.login("root");
  member.server.kill9();
  member.server.setup().flags.push_back("--auth-token=jwt,sign-method=EdDSA,pub-key=" + keys + ".pub");
  member.start();
  EXPECT_EQ(member.put("/team/k", ann), "ok");
  EXPECT_EQ(member.put("/team/k", ann + "A"), kInvalidToken);
  EXPECT_PRED2(has, member.login("ann"), "token signing attempted with verify-only key");
  EXPECT_EQ(member.call("RoleAdd", "name: 'new'", root), "ok");
  EXPECT_EQ(member.put("/team/k", ann), "etcdserver: revision of auth store is old");
}

// Two clusters with the same key stand for the histories before and after a restore: their revisions are
// equal.
TEST(JwtServer, ATokenIsBoundToThePasswordOfItsLogin) {
  const TempDir dir;
  const std::string flag = jwt_flag("EdDSA", write_jwt_keys("EdDSA", dir / "k"));
  Member before({flag}), after({flag});
  before.start_with_users();
  after.start_with_users();
  const std::string ann = before.login("ann");
  EXPECT_EQ(before.put("/team/k", ann), "ok");
  EXPECT_EQ(after.put("/team/k", ann), kInvalidToken);
}

TEST(AuthFlags, AFileThatCannotBeOpenedEndsTheStartAndTheCheck) {
  const std::pair<std::string, std::string> kCases[] = {
      {"--auth-token=jwt,sign-method=RS256,priv-key=/absent/k", "--auth-token: auth-jwt: priv-key: "},
      {"--audit-log=/absent/audit", "--audit-log: /absent/audit: "}};
  for (const auto& [flag, error] : kCases) {
    for (const char* check : {"--check-config=false", "--check-config"}) {
      const Server server(quorate(), {{flag, check}, ""});
      const Ended ended = run({server.command_line(), {}, {}});
      EXPECT_EQ(ended.code, 1);
      EXPECT_PRED2(has, ended.err, error);
    }
  }
}

// ---- Plugins

TEST(AuthPlugins, AnExternalUserHasTheRolesOfItsGroupsWithEveryKindOfToken) {
  const TempDir dir;
  for (const std::string kind : {"simple", "jwt", "plugin"}) {
    SCOPED_TRACE(kind);
    Member member(
        {kind == "jwt" ? jwt_flag("ES256", write_jwt_keys("ES256", dir / "k")) : "--auth-token=simple"});
    member.add_directory_plugin(kind == "plugin" ? "issuer = true\n" : "");
    member.start_with_users();
    const std::string token = member.login("later", "directory-secret");
    EXPECT_EQ(token == "dir:later", kind == "plugin") << token;
    EXPECT_EQ(member.put("/team/k", token), "ok");
    EXPECT_EQ(member.put("/other", token), kDenied);
    EXPECT_EQ(member.login("later", "guess"), kLoginFailed);
    EXPECT_EQ(member.login("root", "directory-secret"), kLoginFailed);  // a user of the cluster
    EXPECT_EQ(member.put("/other", "dir:root"), kDenied);               // an external user of the same name
  }
}

TEST(AuthPlugins, AnIdentityPluginNamesClientsAndAnAuthorizerDenies) {
  Member member;
  member.add_directory_plugin("identity = 'guest'\n");
  member.start_with_users();
  EXPECT_EQ(member.put("/team/k", ""), "ok");
  EXPECT_EQ(member.put("/other", ""), kDenied);
  EXPECT_EQ(member.put("/team/frozen", ""), kDenied);
  EXPECT_EQ(member.put("/team/frozen", member.login("root")), kDenied);
  EXPECT_EQ(member.call("Range", "key: '/team/frozen'"), "ok");
}

TEST(AuthPlugins, ABrokenPluginIsNamedAndHoldsUpNeitherOthersNorTheShutdown) {
  Member member;
  member.add_directory_plugin("identity = 'down'\n");
  member.start_with_users();  // nobody is asked while authentication is off
  auto login = std::async(std::launch::async, [&] { return member.login("stuck", "directory-secret"); });
  auto put = std::async(std::launch::async, [&] { return member.put("/team/k", "dir:stuck"); });
  EXPECT_EQ(member.put("/team/k", member.login("ann")), "ok");
  EXPECT_PRED2(has, member.put("/team/k", ""), "plugin auth-directory: the directory is down");
  EXPECT_PRED2(has, member.login("empty-name", "directory-secret"),
               "plugin auth-directory: answered with a name");
  EXPECT_PRED2(has, member.put("/team/k", "dir:many-groups"),
               "plugin auth-directory: answered with more than");
  EXPECT_PRED2(has, login.get(), "plugin auth-directory: did not answer within 5000 ms");
  EXPECT_PRED2(has, put.get(), "plugin auth-directory: did not answer within 5000 ms");
  EXPECT_EQ(member.server.stop(), 0);
}

// ---- The audit log, and secrets

TEST(AuditFile, HasAJsonLineForEachDecisionAndIsReopenedOnSighup) {
  const TempDir dir;
  const std::string path = dir / "audit", moved = dir / "audit.1";
  Member member({"--audit-log=" + path});
  member.start_with_users();
  const std::string ann = member.login("ann");
  ASSERT_EQ(member.put("/team/k", ann), "ok");
  ASSERT_TRUE(wait_until(Millis(20000), [&] { return has(read_text(path), "/team/k"); }));
  fs::rename(path, moved);
  member.server.process().signal(SIGHUP);
  ASSERT_TRUE(wait_until(Millis(20000), [&] { return fs::exists(path); }));
  ASSERT_EQ(member.put("/other\\n\"\\377", ann), kDenied);
  ASSERT_EQ(member.server.stop(), 0);
  for (const std::string& file : {path, moved})
    EXPECT_EQ(fs::status(file).permissions(), fs::perms::owner_read | fs::perms::owner_write);
  EXPECT_EQ(split_lines(read_text(path)).size(), 1u);
  constexpr char kReader[] = R"(
import json, sys
for record in [json.loads(line) for line in sys.stdin][-3:]:
    print(record["ts"][-1], record["user"], record["method"], record["allowed"],
          [k["key"][:7] for k in record.get("keys", [])])
)";
  const Ended read = run({{find_program("python3"), "-c", kReader}, {}, read_text(moved) + read_text(path)});
  EXPECT_EQ(read.out + read.err,
            "Z ann /etcdserverpb.Auth/Authenticate True []\n"
            "Z ann /etcdserverpb.KV/Put True ['/team/k']\n"
            "Z ann /etcdserverpb.KV/Put False ['/other\\n']\n");
}

TEST(Secrets, ReachNoLogAuditLogOrDataFile) {
  for (const bool is_jwt : {false, true}) {
    const TempDir keys;
    Member member({"--log-level=debug", "--warning-apply-duration=1ns",
                   "--warning-unary-request-duration=1ns",
                   is_jwt ? jwt_flag("ES256", write_jwt_keys("ES256", keys / "k")) : "--auth-token=simple"});
    const std::string audit = member.server.folder() + "/audit";
    member.server.setup().flags.push_back("--audit-log=" + audit);
    member.add_directory_plugin();
    member.start_with_users();
    const std::string ann = member.login("ann"), root = member.login("root");
    const std::string external = member.login("eve", "directory-secret");
    for (const std::string& token : {ann, root, external}) EXPECT_EQ(member.put("/team/k", token), "ok");
    EXPECT_EQ(member.put("/team/k", "x" + ann), kInvalidToken);
    EXPECT_EQ(member.login("ann", std::string(kPassword) + "x"), kLoginFailed);
    EXPECT_EQ(member.login(kPassword, "ann"), kLoginFailed);
    EXPECT_EQ(
        member.call("UserChangePassword", std::string("name: 'ann' password: '") + kPassword + "2'", root),
        "ok");
    EXPECT_NE(member.put("/team/k", ann), "ok");
    ASSERT_EQ(member.server.stop(), 0) << member.server.log();
    std::vector<std::string> secrets = {kPassword, "directory-secret"};
    // The random part of a simple token, or the signature.
    for (const std::string& token : {ann, root, external})
      secrets.push_back(is_jwt ? token.substr(token.rfind('.')) : token.substr(0, token.find('.')));
    if (is_jwt) secrets.push_back(split_lines(read_text(keys / "k.key")).at(2));
    bool saw_hash = false;
    for (const auto& entry : fs::recursive_directory_iterator(member.server.folder())) {
      if (!entry.is_regular_file()) continue;
      const std::string bytes = read_text(entry.path());
      saw_hash = saw_hash || has(bytes, "$2a$04$");
      for (const std::string& secret : secrets)
        EXPECT_FALSE(has(bytes, secret)) << entry.path() << ": " << secret;
    }
    EXPECT_TRUE(saw_hash) << "the search did not reach the data";
    EXPECT_PRED2(has, read_text(audit), "UserChangePassword");
    EXPECT_FALSE(has(read_text(audit), "canary-value") ||
                 has(read_text(audit) + member.server.log(), "$2a$"));
  }
}

// ---- Benchmark

TEST(Benchmark, FiftyLoginsBesideAnEstablishedClient) {
  using Clock = std::chrono::steady_clock;
  Member member({"--bcrypt-cost=10"});
  member.start_with_users();
  const std::string token = member.login("ann");
  for (const size_t count : {size_t{0}, size_t{50}}) {
    const auto begin = Clock::now();
    std::atomic<size_t> pending{count};
    std::vector<std::jthread> logins;
    logins.reserve(count);
    for (size_t i = 0; i < count; ++i) {
      logins.emplace_back([&] {
        etcdserverpb::AuthenticateRequest request;
        request.set_name("ann");
        request.set_password(kPassword);
        EXPECT_EQ(UnaryCaller(member.server.connect()).call("Authenticate", request).status.error_message(),
                  "");
        --pending;
      });
    }
    std::vector<double> ms;
    while (pending != 0 || (count == 0 && Clock::now() - begin < Millis(2000))) {
      const auto sent = Clock::now();
      EXPECT_EQ(member.put("/team/k", token), "ok");
      ms.push_back(std::chrono::duration<double, std::milli>(Clock::now() - sent).count());
    }
    std::sort(ms.begin(), ms.end());
    std::printf("%zu logins, %.1f s: %zu puts, p50 %.2f ms, p99 %.2f ms, max %.2f ms\n", count,
                std::chrono::duration<double>(Clock::now() - begin).count(), ms.size(), ms.at(ms.size() / 2),
                ms.at(ms.size() * 99 / 100), ms.back());
  }
}

}  // namespace
}  // namespace quorate::test
