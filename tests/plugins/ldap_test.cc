// auth-ldap against slapd: first in this process, then in a member that etcdctl logs in to.
#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <malloc.h>
#include <sys/socket.h>
#include <unistd.h>

#include <functional>
#include <future>
#include <map>
#include <set>

#include "plugins/oidc_issuer.h"
#include "quorate/plugin/auth.h"
#include "runtime/posix_files.h"
#include "support/manual_executor.h"
#include "support/plugin_host.h"
#include "support/plugins/member.h"
#include "support/plugins/slapd.h"
#include "support/sanitizer.h"

// libldap leaks a copy of the client certificate and key whenever it loads them.
// NOLINTNEXTLINE(bugprone-reserved-identifier,clang-diagnostic-reserved-identifier): LeakSanitizer names it
extern "C" const char* __lsan_default_suppressions() {
  return "leak:libgnutls.so\nleak:libtasn1.so\nleak:libgmp.so\n";
}

namespace quorate::test {
namespace {

using plugin::Status;
using Settings = std::map<std::string, std::string>;

constexpr char kAnn[] = "uid=ann,ou=people,dc=test: team";
constexpr char kWrong[] = "invalid: wrong name or password";
constexpr char kUnknown[] = "not_found: no such user";
constexpr char kNoRole[] = "invalid: the user has no role";
constexpr char kNoHandshake[] = "the TLS handshake failed";

std::string plugin_file() { return plugin_path(QUORATE_BINARY_DIR, "auth-ldap"); }

std::string text_of(const Status& status) {
  return status.ok() ? "ok" : std::string(plugin::code_name(status.code())) + ": " + status.text();
}

// An empty value in `changes` removes the option.
Settings changed(Settings settings, const Settings& changes) {
  for (const auto& [key, value] : changes) settings[key] = value;
  std::erase_if(settings, [](const auto& entry) { return entry.second.empty(); });
  return settings;
}

Settings by_dn(const Slapd& slapd, const Settings& changes = {}) {
  return changed({{"url", slapd.ldaps_url},
                  {"ca-file", slapd.dir / "ca.crt"},
                  {"user-dn", "uid={user},ou=people,dc=test"},
                  {"roles.team", kTeam},
                  {"roles.root", "cn=admins,ou=groups,dc=test"},
                  {"timeout-ms", "4500"},
                  {"cache-seconds", "0"}},
                 changes);
}

Settings by_search(const Slapd& slapd, const Settings& changes = {}) {
  write_text(slapd.dir / "password", "pw-service\n");
  return changed(by_dn(slapd, {{"url", slapd.ldap_url},
                               {"user-dn", ""},
                               {"user-base", "ou=people,dc=test"},
                               {"user-filter", "(uid={user})"},
                               {"bind-dn", "uid=service,ou=people,dc=test"},
                               {"bind-password-file", slapd.dir / "password"}}),
                 changes);
}

// Every error code of LDAPv3 that has a name, and some that have none.
std::vector<int> error_results() {
  std::vector<int> results;
  for (int result = 1; result <= 123; ++result)
    if (result != 9) results.push_back(result);  // 9 belongs to LDAPv2, and slapd aborts rather than send it
  return results;
}
// Those that are a lasting verdict on one entry.
bool is_about_entry(int result) {
  return std::set{16, 19, 21, 32, 33, 34, 36, 48, 49, 50, 53, 64}.contains(result);
}

// A server that responds to each request about cn=N,ou=results,dc=test with the result code N.
SlapdSetup with_results() {
  std::string items = "overlay retcode\nretcode-parent ou=results,dc=test\n";
  for (const int result : error_results()) {
    const std::string number = std::to_string(result);
    items.append("retcode-item cn=").append(number).append(" ").append(number);
    items += result == 10 ? " ref=ldap://127.0.0.1:" + std::to_string(free_port()) + "\n" : "\n";
  }
  return {.settings = "moduleload retcode\n", .database_settings = items};
}

size_t binds_with_result(const Slapd& slapd, int result) {
  return slapd.count("BIND dn=\"cn=" + std::to_string(result) + ",ou=results,dc=test\" method");
}

// ---- The plugin alone

class Outcome final : public plugin::Counted<plugin::Completion> {
 public:
  void accept(const plugin::PrincipalInfo& info) noexcept override {
    std::string text(info.name.chars(), info.name.size);
    text += info.external != 0 ? ":" : " (local):";
    for (const plugin::ByteView group : info.groups) text.append(" ").append(group.chars(), group.size);
    promise.set_value(text);
  }
  void reject(const Status& why) noexcept override { promise.set_value(text_of(why)); }
  std::promise<std::string> promise;
};

class Ldap : public testing::Test {
 protected:
  // These turn verification off for OpenLDAP's own tools. libldap reads them when it is first used.
  static void SetUpTestSuite() {
    setenv("LDAPTLS_REQCERT", "never", 1);
    setenv("LDAPTLS_REQSAN", "never", 1);
  }

  std::string try_to_use(const Settings& settings) {
    std::vector<plugin::Option> options;
    options.reserve(settings.size());
    for (const auto& [key, value] : settings)
      options.push_back({{key.data(), key.size()}, {value.data(), value.size()}});
    root_.reset();
    const Status created =
        load_plugin(plugin_file()).create(host_.get(), {options.data(), options.size()}, root_.out());
    return text_of(created.ok()
                       ? static_cast<plugin::AuthSetup*>(root_->query(plugin::AuthSetup::kId))->load()
                       : created);
  }
  void use(const Settings& settings) {
    if (const std::string result = try_to_use(settings); result != "ok") throw std::runtime_error(result);
  }

  std::future<std::string> start_login(const std::string& name, const std::string& password) {
    const auto outcome = plugin::make<Outcome>();
    std::future<std::string> future = outcome->promise.get_future();
    static_cast<plugin::PasswordVerifier*>(root_->query(plugin::PasswordVerifier::kId))
        ->verify_password({name.data(), name.size()}, {password.data(), password.size()}, outcome.get());
    return future;
  }
  // "DN: role role", or the error.
  std::string login(const std::string& name = "ann", const std::string& password = "pw-ann") {
    return start_login(name, password).get();
  }
  void pass_seconds(uint64_t seconds) { clock_.set(clock_.monotonic_ns() + seconds * 1'000'000'000); }
  std::string log() {
    std::string all;
    for (const std::string& line : log_->lines()) all.append(line).append("\n");
    return all;
  }

  // The heap bytes that each login leaves behind. `set_up` makes the plugin, and all logins give `expected`.
  int64_t leak_per_login(const std::function<void()>& set_up, const std::string& expected) {
    constexpr int64_t kLogins = 40;
    const auto leak_of = [&](int64_t logins) {
      const auto before = static_cast<int64_t>(mallinfo2().uordblks);
      set_up();
      for (int64_t i = 0; i < logins; ++i) EXPECT_PRED2(has, login(), expected);
      root_.reset();  // waits for its threads
      return static_cast<int64_t>(mallinfo2().uordblks) - before;
    };
    leak_of(1);  // initialises the libraries
    // The allocator's own growth can spoil an attempt; a leak shows in all of them.
    int64_t least = INT64_MAX;
    for (int attempt = 0; attempt < 4 && least >= kNoiseBytes; ++attempt) {
      const int64_t of_one = leak_of(1);
      least = std::min(least, (leak_of(1 + kLogins) - of_one) / kLogins);
    }
    return least;
  }
  static constexpr int64_t kNoiseBytes = 100;

  ManualClock clock_;
  PosixFiles files_{&clock_};
  const plugin::Ref<LogLines> log_ = plugin::make<LogLines>();
  const plugin::Ref<PluginHost> host_ = plugin::make<PluginHost>(&files_, log_.get(), &clock_);
  plugin::Ref<plugin::Object> root_;
};

TEST_F(Ldap, LogsInOverLdapsAndStartTlsByDnAndBySearch) {
  const Slapd slapd({.settings = "security simple_bind=128\n"});  // no bind in the clear
  for (const std::string& url : {slapd.ldaps_url, slapd.ldap_url}) {
    for (const bool searches : {false, true}) {
      SCOPED_TRACE(url + (searches ? " by search" : " by DN"));
      use(searches ? by_search(slapd, {{"url", url}}) : by_dn(slapd, {{"url", url}}));
      EXPECT_EQ(login(), kAnn);
      EXPECT_EQ(login("ANN ", "pw-ann"), kAnn);
      EXPECT_EQ(login("boss", "pw-boss"), "uid=boss,ou=people,dc=test: root");
      EXPECT_EQ(login("ann", "pw-bob"), kWrong);
      EXPECT_EQ(login("nobody", "pw-ann"), searches ? kUnknown : kWrong);
    }
  }
}

TEST_F(Ldap, OnlyMappedGroupsGrantRoles) {
  const Slapd slapd;
  use(by_dn(slapd));
  EXPECT_EQ(login("eve", "pw-eve"), kNoRole);  // in a group that is named root
  EXPECT_PRED2(has, log(), "uid=eve,ou=people,dc=test");

  Settings many = {{"roles.team", " CN=Team, OU=Groups, DC=test ;\n cn=unix,ou=groups,dc=test"},
                   {"roles.unix", "cn=unix,ou=groups,dc=test"},
                   {"group-filter", "(|(member={dn})(memberUid={user}))"}};
  for (int i = 0; i < 200; ++i)
    many["roles.r" + std::to_string(i)] = "cn=absent" + std::to_string(i) + ",dc=test";
  use(by_dn(slapd, many));
  EXPECT_EQ(login(), kAnn);
  EXPECT_EQ(login("bob", "pw-bob"), "uid=bob,ou=people,dc=test: team unix");
  EXPECT_PRED2(has, log(), "cn=absent199,dc=test");
}

TEST_F(Ldap, ANameStaysOneValueInAFilterAndInADn) {
  const Slapd slapd;
  use(by_search(slapd));
  EXPECT_TRUE(login(kOddName, "pw-odd").ends_with(",ou=people,dc=test: team"));
  for (const char* name : {"*", "an*", "ann)(uid=*", "\\61nn", "{user}", "\xff"})
    EXPECT_EQ(login(name), kUnknown) << name;
  use(by_dn(slapd));
  EXPECT_TRUE(login(kOddName, "pw-odd").ends_with(",ou=people,dc=test: team"));
  use(by_dn(slapd, {{"user-dn", "uid={user},dc=test"}}));
  for (const char* name : {"ann,ou=people", "ann;ou=people", "#04", " ", "\xff"})
    EXPECT_EQ(login(name), kWrong) << name;
}

TEST_F(Ldap, AnEmptyPasswordOrANulNeverReachesTheDirectory) {
  const Slapd slapd;
  use(by_dn(slapd));
  const size_t connections = slapd.count(" ACCEPT ");
  for (const std::string& password : {std::string(), std::string(1, '\0'), std::string("pw-ann\0", 7)})
    EXPECT_EQ(login("ann", password), "invalid: the password is empty, too long or has a NUL byte");
  for (const std::string& name : {std::string(), std::string("ann\0x", 5), std::string(2000, 'a')})
    EXPECT_TRUE(login(name).starts_with("not_found: the name is empty"));
  EXPECT_EQ(slapd.count(" ACCEPT "), connections);
}

TEST_F(Ldap, TheUserFilterMustMatchOneEntry) {
  const Slapd slapd;
  use(by_search(slapd, {{"user-filter", "(|(uid={user})(host={user}))"}}));
  EXPECT_EQ(login("shared", "pw-ann"), "invalid: the name is ambiguous");
  use(by_dn(slapd, {{"user-filter", "(host=shared)"}}));
  EXPECT_EQ(login(), kAnn);
  EXPECT_EQ(login("boss", "pw-boss"), kUnknown);
}

TEST_F(Ldap, ASizeLimitOfOneHidesNoSecondEntryAndNoGroup) {
  const Slapd slapd({.settings = "sizelimit 1\n"});
  use(by_search(slapd, {{"user-filter", "(|(uid={user})(host={user}))"}, {"roles.more", kTeam}}));
  EXPECT_EQ(login(), std::string("uid=ann,ou=people,dc=test: more team"));
  for (const char* password : {"pw-ann", "pw-bob"})
    EXPECT_EQ(login("shared", password), "invalid: the name is ambiguous");
}

TEST_F(Ldap, ABindThatRejectsTheAccountIsFinalAndAnyOtherErrorMovesToTheNextServer) {
  const Slapd slapd(with_results());
  use(by_dn(slapd,
            {{"url", slapd.ldaps_url + "," + slapd.ldap_url}, {"user-dn", "cn={user},ou=results,dc=test"}}));
  for (const int result : error_results()) {
    SCOPED_TRACE(result);
    const std::string outcome = login(std::to_string(result));
    if (is_about_entry(result))
      EXPECT_EQ(outcome, kWrong);
    else
      EXPECT_TRUE(outcome.starts_with("io: ") && has(outcome, "the user's bind")) << outcome;
    EXPECT_EQ(binds_with_result(slapd, result), is_about_entry(result) ? 1u : 2u);
  }
  EXPECT_PRED2(has, log(), "the directory rejects the account: Server is unwilling to perform");
}

TEST_F(Ldap, AnErrorAboutOneGroupGrantsNothingAndSparesTheOtherGroups) {
  const Slapd slapd(with_results());
  for (const int result : error_results()) {
    SCOPED_TRACE(result);
    use(by_dn(slapd, {{"roles.odd", "cn=" + std::to_string(result) + ",ou=results,dc=test"}}));
    const std::string outcome = login();
    if (is_about_entry(result) || result == 10 || result == 54)
      EXPECT_EQ(outcome, kAnn);
    else
      EXPECT_TRUE(outcome.starts_with("io: ") && has(outcome, "the search for a group")) << outcome;
  }
}

TEST_F(Ldap, OddAndUnreadableEntriesAffectOnlyTheirOwnUsers) {
  const Slapd slapd({.database_settings = "access to dn.exact=cn=hidden,ou=groups,dc=test by * none\n"
                                          "access to dn.exact=cn=listed,ou=groups,dc=test by * disclose\n"
                                          "access to dn.exact=uid=bob,ou=people,dc=test by * auth\n"});
  for (const std::string name : {"hidden", "listed"})
    slapd.modify("dn: cn=" + name +
                 ",ou=groups,dc=test\nchangetype: add\nobjectClass: groupOfNames\n"
                 "member: uid=ann,ou=people,dc=test\n");
  slapd.modify(
      "dn: cn=alias,ou=groups,dc=test\nchangetype: add\nobjectClass: alias\n"
      "objectClass: extensibleObject\naliasedObjectName: cn=team,ou=groups,dc=test\n");
  for (const char* group :
       {"cn=hidden,ou=groups,dc=test", "cn=listed,ou=groups,dc=test", "cn=alias,ou=groups,dc=test",
        "cn=x,cn=away,ou=groups,dc=test", "unknownAttribute=x,dc=test", "cn=x,dc=elsewhere"}) {
    use(by_dn(slapd, {{"roles.odd", group}}));
    EXPECT_EQ(login(), kAnn) << group;
  }
  EXPECT_EQ(login("bob", "pw-bob"), "invalid: the user's entry may not be read");
}

TEST_F(Ldap, MemoryDoesNotGrowWithLogins) {
  if (kSanitized) GTEST_SKIP() << "a sanitizer's allocator does not count for mallinfo2()";
  const Slapd slapd({.settings = "TLSVerifyClient try\n"});
  const Credential client = slapd.ca.issue();
  const std::string own = client.write(slapd.dir / "client");
  Credential::authority("other").write(slapd.dir / "other");
  const Settings start_tls = by_search(slapd),
                 untrusted = by_dn(slapd, {{"ca-file", slapd.dir / "other.crt"}}),
                 mutual = by_dn(slapd, {{"cert-file", own + ".crt"}, {"key-file", own + ".key"}});
  EXPECT_LT(leak_per_login([&] { use(start_tls); }, kAnn), kNoiseBytes);
  EXPECT_LT(leak_per_login([&] { use(mutual); }, kAnn), kNoiseBytes);
  EXPECT_LT(leak_per_login([&] { use(untrusted); }, kNoHandshake), kNoiseBytes);
  // Each attempt to load the files leaks about 17 KB, and 40 logins make five.
  const auto use_and_break_key = [&] {
    write_text(own + ".key", client.key_pem);
    use(mutual);
    write_text(own + ".key", slapd.ca.key_pem);
  };
  EXPECT_LT(leak_per_login(use_and_break_key, "belong to the certificate"), 5000);
}

TEST_F(Ldap, AReplacedTlsFileTakesEffectAtTheNextLogin) {
  const Slapd slapd({.settings = "TLSVerifyClient demand\n"});
  const Credential other = Credential::authority("other"), renewed = slapd.ca.issue();
  const std::string own = other.issue().write(slapd.dir / "client");
  use(by_dn(slapd, {{"cert-file", own + ".crt"}, {"key-file", own + ".key"}}));
  EXPECT_TRUE(login().starts_with("io: "));
  write_text(own + ".crt", renewed.cert_pem);
  for (int i = 0; i < 5; ++i) EXPECT_PRED2(has, login(), "belong to the certificate");
  write_text(own + ".key", renewed.key_pem);
  EXPECT_EQ(login(), kAnn);
  write_text(slapd.dir / "ca.crt", other.cert_pem);
  EXPECT_PRED2(has, login(), kNoHandshake);
  write_text(slapd.dir / "ca.crt", "");
  EXPECT_TRUE(login().starts_with("io: ca-file: "));

  write_text(slapd.dir / "ca.crt", slapd.ca.cert_pem);
  std::vector<std::future<std::string>> logins(16);  // which share the new context
  for (auto& login : logins) login = start_login("ann", "pw-ann");
  for (auto& login : logins) EXPECT_EQ(login.get(), kAnn);
}

TEST_F(Ldap, SendsNoPasswordToAServerThatItCannotVerify) {
  const Slapd good, other_host({.certificate = {.common_name = "127.0.0.1", .names = "DNS:other.test"}}),
      expired({.certificate = {.names = "IP:127.0.0.1", .from_days = -9, .until_days = -2}}),
      old({.newest_tls = 1}), plain({.has_tls = false});
  for (const Slapd* slapd : {&good, &other_host, &expired, &old}) {
    for (const std::string& url : {slapd->ldaps_url, slapd->ldap_url}) {
      use(by_dn(*slapd, {{"url", url}, {"ca-file", (slapd == &good ? expired.dir : slapd->dir) / "ca.crt"}}));
      EXPECT_PRED2(has, login(), kNoHandshake);
    }
    EXPECT_EQ(slapd->count("uid=ann"), 0u);
  }
  use(by_dn(plain, {{"url", plain.ldap_url}}));
  EXPECT_PRED2(has, login(), "StartTLS failed");
  EXPECT_EQ(plain.count("uid=ann"), 0u);
}

TEST_F(Ldap, AcceptsTls12) {
  const Slapd slapd({.newest_tls = 2});
  use(by_dn(slapd));
  EXPECT_EQ(login(), kAnn);
}

TEST_F(Ldap, PresentsAClientCertificate) {
  const Slapd slapd({.settings = "TLSVerifyClient demand\n"});
  use(by_dn(slapd));
  EXPECT_TRUE(login().starts_with("io: "));
  const std::string own = slapd.ca.issue().write(slapd.dir / "client");
  use(by_dn(slapd, {{"cert-file", own + ".crt"}, {"key-file", own + ".key"}}));
  EXPECT_EQ(login(), kAnn);
}

TEST_F(Ldap, DoesNotFollowReferrals) {
  const Slapd other;
  const Slapd slapd({.referral_url = other.ldap_url});
  const size_t connections = other.count(" ACCEPT ");
  use(by_search(slapd));
  EXPECT_EQ(login(), kAnn);  // its search also returns a reference to ou=away
  use(by_search(slapd, {{"user-base", "ou=away,ou=people,dc=test"}}));
  EXPECT_PRED2(has, login(), "the search for the user returned a referral");
  use(by_dn(slapd, {{"roles.away", "cn=away,ou=groups,dc=test"}}));
  EXPECT_EQ(login(), kAnn);
  EXPECT_EQ(login("eve", "pw-eve"), kNoRole);
  EXPECT_PRED2(has, log(), "an LDAP group is a referral");
  EXPECT_EQ(other.count(" ACCEPT "), connections);
}

TEST_F(Ldap, TimesOutAtASilentServerAndMovesToTheNext) {
  Slapd silent, good;
  write_text(silent.dir / "both", silent.ca.cert_pem + good.ca.cert_pem);
  silent.freeze();
  for (const std::string& url : {silent.ldaps_url, silent.ldap_url}) {
    use(by_dn(silent, {{"url", url}, {"timeout-ms", "200"}}));
    const std::string outcome = login();
    EXPECT_TRUE(outcome.starts_with("retryable: " + url) && outcome.ends_with("timed out")) << outcome;
  }
  use(by_dn(good, {{"url", silent.ldaps_url + ", " + good.ldaps_url}, {"ca-file", silent.dir / "both"}}));
  EXPECT_EQ(login(), kAnn);
  EXPECT_EQ(login("ann", "guess"), kWrong);
  EXPECT_EQ(log_->lines().size(), 1u) << "the second login begins at the server that responded\n" << log();
}

TEST_F(Ldap, TimesOutInTheMiddleOfAMessage) {
  const Slapd slapd;
  const uint16_t port = free_port();
  const int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const sockaddr_in address{AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}};
  ASSERT_EQ(bind(listener, reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
  ASSERT_EQ(listen(listener, 1), 0);
  // The beginnings of an LDAP message and of a TLS record.
  for (const auto& [scheme, bytes] : Settings{{"ldap", "\x30\x20\x02\x01\x01\x78\x10\x0a\x01\x01\x04\x01x"},
                                              {"ldaps", "\x16\x03\x03\x01\x01x"}}) {
    use(by_dn(slapd, {{"url", scheme + "://127.0.0.1:" + std::to_string(port)}, {"timeout-ms", "500"}}));
    std::future<std::string> outcome = start_login("ann", "pw-ann");
    const int connection = accept(listener, nullptr, nullptr);
    EXPECT_GT(send(connection, bytes.data(), bytes.size(), MSG_NOSIGNAL), 0);
    EXPECT_PRED2(has, outcome.get(), "timed out");
    close(connection);
  }
  close(listener);
}

TEST_F(Ldap, TheCacheServesOnlyTheSamePasswordAndOnlyUntilItExpires) {
  Slapd slapd;
  use(by_search(slapd, {{"cache-seconds", ""}}));
  EXPECT_EQ(login(), kAnn);
  EXPECT_EQ(login("ann", "guess"), kWrong);
  slapd.remove_user("ann");
  const size_t connections = slapd.count(" ACCEPT ");
  pass_seconds(9);
  EXPECT_EQ(login(), kAnn);
  EXPECT_EQ(slapd.count(" ACCEPT "), connections);
  pass_seconds(1);
  EXPECT_EQ(login(), kUnknown);

  EXPECT_EQ(login("bob", "pw-bob"), "uid=bob,ou=people,dc=test: team");
  slapd.stop();
  EXPECT_EQ(login("bob", "pw-bob"), "uid=bob,ou=people,dc=test: team");
  pass_seconds(10);
  EXPECT_PRED2(has, login("bob", "pw-bob"), "cannot connect: Connection refused");
}

TEST_F(Ldap, ReadsItsFilesForEachLoginAsPeopleSaveThem) {
  const Slapd slapd;
  const Settings settings = by_search(slapd);
  std::string ca = "\xef\xbb\xbf" + slapd.ca.cert_pem;
  replace_all(&ca, "\n", "\r\n");
  write_text(slapd.dir / "ca.crt", ca);
  write_text(slapd.dir / "password", "outdated");
  use(settings);
  EXPECT_EQ(login(), "io: " + slapd.ldap_url + ": the bind as bind-dn failed: Invalid credentials");
  write_text(slapd.dir / "password", "\xef\xbb\xbfpw-service\r\n");
  EXPECT_EQ(login(), kAnn);
  write_text(slapd.dir / "password", "\n");
  EXPECT_PRED2(has, login(), "bind-password-file is empty");
}

TEST_F(Ldap, AWrongOptionEndsTheStart) {
  const Slapd slapd;
  const std::pair<Settings, std::string> kCases[] = {
      {{{"url", ""}}, "url is missing"},
      {{{"url", slapd.ldap_url.substr(7)}}, "is not ldaps://HOST"},
      {{{"url", "ldapi" + slapd.ldap_url.substr(4)}}, "is not ldaps://HOST"},
      {{{"url", slapd.ldaps_url + "/dc=test"}}, "is not ldaps://HOST"},
      {{{"uri", "x"}}, "unknown option 'uri'; did you mean 'url'?"},
      {{{"user-dn", "uid=ann,dc=test"}}, "lacks {user}"},
      {{{"user-dn", "{user}@test"}}, "is not a DN"},
      {{{"user-dn", "uid={user},dc=test"}}, "set either"},
      {{{"user-filter", "(uid=ann)"}}, "needs a user-filter with {user}"},
      {{{"user-filter", "((uid={user})"}}, "is not an LDAP filter"},
      {{{"group-filter", "(cn=*)"}}, "every user would be in the group"},
      {{{"roles.team", "team"}}, "is not a group's DN"},
      {{{"roles.team", ""}, {"roles.root", ""}}, "no group is mapped"},
      {{{"bind-dn", ""}}, "need each other"},
      {{{"bind-password-file", slapd.dir / "absent"}}, "bind-password-file: "},
      {{{"ca-file", "no-such.crt"}}, "/no-such.crt"},
      {{{"user-dn[]", std::string("uid={user}\0", 11)}}, "option user-dn: is a list"},
      {{{"url[]", std::string("ldaps://a\0http://b\0", 19)}}, "option url: 'http://b'"},
      {{{"roles.team[]", std::string("cn=a\0b\0", 7)}}, "option roles.team: 'b'"},
      {{{"ca-file", slapd.dir / "ca.key"}}, "holds no certificate"},
      {{{"cert-file", slapd.dir / "server.crt"}, {"key-file", slapd.dir / "ca.key"}},
       "belong to the certificate"},
      {{{"timeout-ms", "5000"}}, "is not between 10 and 4500"}};
  for (const auto& [changes, error] : kCases) EXPECT_PRED2(has, try_to_use(by_search(slapd, changes)), error);
  for (const char* name : {"user-filter", "group-filter", "ca-file"}) {
    Settings settings = by_dn(slapd);
    settings[name] = "";
    EXPECT_PRED2(has, try_to_use(settings), "is empty; ");
  }
}

TEST(LdapCheck, PassesQuoratePluginCheck) {
  const Slapd slapd;
  for (const Settings& settings : {by_dn(slapd), by_search(slapd, {{"cache-seconds", "60"}})}) {
    std::vector<std::string> arguments = {"--user=ann", "--password=pw-ann"};
    for (const auto& [key, value] : settings) arguments.push_back(std::string(key).append("=").append(value));
    const Ended ended = run_auth_check(plugin_file(), arguments);
    EXPECT_PRED2(has, ended.out + ended.err, "auth-ldap passes: 9 proved");
  }
}

// ---- In a member

std::string toml_of(const Settings& settings) {
  std::string toml = "[[auth]]\nplugin = 'auth-ldap'\n[auth.options]\n";
  for (const auto& [key, value] : settings) toml.append(key).append(" = '").append(value).append("'\n");
  return toml;
}

TEST(LdapMember, EtcdctlGetsTheGroupsPermissionsUntilTheUserIsRemoved) {
  Slapd slapd;
  for (const bool searches : {false, true}) {
    const std::string name = searches ? "bob" : "ann", user = std::string(name).append(":pw-").append(name);
    AuthMember member(toml_of(searches ? by_search(slapd) : by_dn(slapd)), {"--log-level=debug"});
    member.start();
    EXPECT_EQ(member.etcdctl({"--user", user, "put", "/team/k", "v"}), "OK\n");
    EXPECT_PRED2(has, member.etcdctl({"--user", user, "put", "/other", "v"}), kDenied);
    EXPECT_EQ(member.etcdctl({"--user=boss:pw-boss", "user", "list"}), "root\n");
    EXPECT_PRED2(has, member.etcdctl({"--user", name + ":guess", "get", "/team/k"}), kLoginFailed);
    EXPECT_PRED2(has, member.login(name, ""), kLoginFailed);
    slapd.remove_user(name);
    EXPECT_PRED2(has, member.etcdctl({"--user", user, "get", "/team/k"}), kLoginFailed);
    EXPECT_EQ(member.stop(), 0);
    EXPECT_FALSE(has(member.log(), "pw-"));
  }
}

TEST(LdapMember, ALockedOrDisabledAccountFailsAfterOneBind) {
  const Slapd slapd(with_results());
  AuthMember member(toml_of(by_dn(slapd, {{"user-dn", "cn={user},ou=results,dc=test"}})));
  member.start();
  for (const int result : {19, 53}) {
    EXPECT_PRED2(has, member.etcdctl({"--user", std::to_string(result) + ":secret", "get", "/team/k"}),
                 kLoginFailed);
    EXPECT_EQ(binds_with_result(slapd, result), 1u);
  }
  EXPECT_EQ(member.stop(), 0);
}

TEST(LdapMember, LocalUsersWorkWhileTheDirectoryIsDownOrSilent) {
  Slapd slapd;
  slapd.stop();
  AuthMember member(toml_of(by_dn(slapd, {{"timeout-ms", ""}})));
  member.start();
  EXPECT_PRED2(has, member.etcdctl({"--user=ann:pw-ann", "get", "/team/k"}),
               "plugin auth-ldap: " + slapd.ldaps_url + ": cannot connect");
  EXPECT_EQ(member.etcdctl({"--user=root:root-secret", "put", "/other", "v"}), "OK\n");
  slapd.start();
  EXPECT_EQ(member.put_team_key(member.login("ann", "pw-ann")), "ok");

  slapd.freeze();
  std::vector<std::future<std::string>> logins(8);  // more than the host has worker threads
  for (auto& login : logins)
    login = std::async(std::launch::async, [&] { return member.login("ann", "pw-ann"); });
  EXPECT_EQ(member.put_team_key(member.login("root", "root-secret")), "ok");
  for (auto& login : logins)
    EXPECT_PRED2(has, login.get(), "plugin auth-ldap: " + slapd.ldaps_url + ": the TLS handshake timed out");
  EXPECT_EQ(member.stop(), 0);
}

TEST(LdapMember, ADirectoryUserCannotBecomeALocalUser) {
  const Slapd slapd;
  const std::string audit = slapd.dir / "audit";
  AuthMember member(toml_of(by_dn(slapd)), {"--audit-log=" + audit});
  member.start();
  const std::string root = member.login("root", "root-secret");
  ASSERT_EQ(member.call("auth/user/add", R"({"name":"bob","password":"local"})", root), "ok");
  ASSERT_EQ(member.call("auth/user/grant", R"({"user":"bob","role":"root"})", root), "ok");
  EXPECT_PRED2(has, member.login("root", "pw-root"), kLoginFailed);
  EXPECT_PRED2(has, member.login("bob", "pw-bob"), kLoginFailed);
  // The directory ignores case and outer spaces, so these names do log in, with the roles of their groups.
  for (const auto& [name, password] :
       Settings{{"ROOT", "pw-root"}, {"root ", "pw-root"}, {"Bob", "pw-bob"}}) {
    const std::string token = member.login(name, password);
    EXPECT_EQ(member.put_team_key(token), "ok");
    EXPECT_PRED2(has, member.call("auth/user/list", "{}", token), kDenied);
    EXPECT_PRED2(has, member.call("auth/user/get", R"({"name":"root"})", token), kDenied);
  }
  EXPECT_EQ(member.stop(), 0);
  EXPECT_PRED2(has, read_text(audit), R"("user":"uid=root,ou=people,dc=test")");
}

TEST(LdapMember, AWatchEndsWithTheTokenOfItsLogin) {
  const Slapd slapd;
  write_text(slapd.dir / "secret", "a shared secret of thirty-two bytes");
  const std::string jwt = "--auth-token=jwt,sign-method=HS256,ttl=4s,priv-key=" + slapd.dir / "secret";
  for (const auto& [option, flag] : std::vector<std::pair<std::string, std::string>>{
           {"", "--auth-token-ttl=4"}, {"", jwt}, {"recheck-streams = true\n", jwt}}) {
    AuthMember member(toml_of(by_dn(slapd)) + option, {flag});
    member.start();
    EXPECT_PRED2(has, member.watch_team_key(member.login("ann", "pw-ann")), "log in, and watch again");
  }
}

TEST(LdapMember, AV2WatchEndsEmptyWithItsLoginAndIsNotAborted) {
  const Slapd slapd;
  AuthMember member(toml_of(by_dn(slapd)), {"--auth-token-ttl=4", "--enable-v2"});
  member.start();
  EXPECT_EQ(member.watch_v2_key("ann:pw-ann"), "200 0");
}

TEST(LdapMember, TheLoginOidcNeverReachesTheDirectoryInEitherOrder) {
  const Slapd slapd;
  const SigningKey key("one");
  write_text(slapd.dir / "keys", "{\"keys\": [" + key.jwk().dump() + "]}");
  const auto token_of = [&](const char* issuer) {
    return key.sign({{"iss", issuer}, {"aud", "quorate"}, {"sub", "ann"}, {"exp", time(nullptr) + 3600}});
  };
  const std::string ldap = toml_of(by_dn(slapd));
  const std::string oidc =
      "[[auth]]\nplugin = 'auth-oidc'\n[auth.options.p]\nissuer = 'known'\naudience = 'quorate'\n"
      "roles.team = 'sub=ann'\nkeys-file = '" +
      slapd.dir / "keys" + "'\n";
  for (const std::string& toml : {ldap + oidc, oidc + ldap}) {
    AuthMember member(toml);
    member.start();
    EXPECT_EQ(member.put_team_key(member.login("oidc", token_of("known"))), "ok");
    for (const std::string& refused : {token_of("another"), std::string("an-opaque-token")})
      EXPECT_PRED2(has, member.login("oidc", refused), kLoginFailed);
    EXPECT_EQ(member.put_team_key(member.login("ann", "pw-ann")), "ok");
  }
  EXPECT_NE(slapd.count("uid=ann"), 0u);
  EXPECT_EQ(slapd.count("uid=oidc"), 0u);
}

TEST(LdapMember, WithoutRecheckStreamsAWatchOutlastsTheTokenOfARemovedUser) {
  const Slapd slapd;
  AuthMember member(toml_of(by_dn(slapd)) + "recheck-streams = false\n", {"--auth-token-ttl=3"});
  member.start();
  const auto put_as_root = [&](const std::string& value) {
    return member.etcdctl({"--user=root:root-secret", "put", "/team/w", value});
  };
  ASSERT_EQ(put_as_root("before"), "OK\n");
  const Process watch(member.etcdctl_command({"--user=ann:pw-ann", "watch", "--rev=1", "/team/w"}),
                      slapd.dir / "watch");
  ASSERT_TRUE(wait_until(Millis(30'000), [&] { return has(watch.out(), "before"); })) << watch.err();
  const std::string token = member.login("ann", "pw-ann");
  ASSERT_EQ(member.put_team_key(token), "ok");
  slapd.remove_user("ann");
  EXPECT_TRUE(
      wait_until(Millis(30'000), [&] { return has(member.put_team_key(token), "invalid auth token"); }));
  ASSERT_EQ(put_as_root("after"), "OK\n");
  EXPECT_TRUE(wait_until(Millis(30'000), [&] { return has(watch.out(), "after"); })) << watch.err();
}

}  // namespace
}  // namespace quorate::test
