// `quorate-plugin-check auth` on the shipped plugins and on deliberately faulty ones, and a member whose
// plugin throws.
#include <gtest/gtest.h>

#include "support/plugins/member.h"

namespace quorate::test {
namespace {

using Words = std::vector<std::string>;

std::string shipped(const std::string& name) {
  return QUORATE_BINARY_DIR "/lib/quorate/plugins/lib" + name + ".so";
}
std::string built_here(const std::string& name) {
  return QUORATE_BINARY_DIR "/tests/plugins/lib" + name + ".so";
}

// The names of the checks that a passing run has proved.
std::string proved(const std::string& plugin, const Words& arguments) {
  const Ended ended = run_auth_check(plugin, arguments);
  if (ended.code != 0) return ended.out + ended.err;
  std::string names;
  for (const std::string& line : split_lines(ended.out)) {
    if (!line.starts_with("proved ")) continue;
    const size_t begin = line.find_first_not_of(' ', 6);
    names.append(names.empty() ? "" : " ").append(line, begin, line.find(':') - begin);
  }
  return names;
}

Words credentials_of_ann() {
  return {"--user=ann",
          "--password=ann's long password",
          "--token=token-of-ann",
          "--certificate-name=ann",
          "--allowed-key=/team/k",
          "--denied-key=/team/frozen"};
}

TEST(AuthCheck, ProvesAuthTls) {
  const TempDir dir;
  const Ended made =
      run({{find_program("openssl"), "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
            "-noenc", "-subj", "/CN=m1", "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1", "-keyout",
            dir / "key", "-out", dir / "crt"},
           {},
           {}});
  ASSERT_EQ(made.code, 0) << made.err;
  Words options = {"peer-cert-file=" + dir / "crt", "peer-key-file=" + dir / "key",
                   "peer-trusted-ca-file=" + dir / "crt"};
  EXPECT_EQ(proved(shipped("auth-tls"), options),
            "interfaces options channel tampering plaintext-clients channel-life channel-files "
            "stalled-backend memory");
  EXPECT_EQ(proved(shipped("auth-tls"), {}), "interfaces options memory");
  options.emplace_back("--server-name=other");
  EXPECT_PRED2(has, proved(shipped("auth-tls"), options), "must be valid for --server-name");
}

TEST(AuthCheck, ProvesAuthJwt) {
  const TempDir dir;
  write_text(dir / "secret", "a shared secret of thirty-two bytes");
  EXPECT_EQ(proved(shipped("auth-jwt"), {"sign-method=HS256", "priv-key=" + dir / "secret"}),
            "interfaces options unknown-tokens issuer valid-token concurrency memory");
}

TEST(AuthCheck, ProvesTheTemplate) {
  const TempDir dir;
  write_text(dir / "password", "\xef\xbb\xbfwonderland\r\n");
  Words arguments = {"file=" QUORATE_SOURCE_DIR "/docs/examples/auth-plugin/users.txt",
                     "roles.app=developers,robots"};
  EXPECT_EQ(
      proved(built_here("auth-file"), arguments),
      "interfaces options logins-complete unknown-users unknown-tokens counters stalled-backend memory");
  arguments.insert(arguments.end(), {"--user=alice", "--password-file=" + dir / "password",
                                     "--token=example-token-do-not-use"});
  EXPECT_EQ(proved(built_here("auth-file"), arguments),
            "interfaces options logins-complete valid-login unknown-users wrong-passwords unknown-tokens "
            "valid-token "
            "concurrency backend-errors counters reload stalled-backend memory");
  arguments.emplace_back("--user=bob");
  EXPECT_PRED2(has, proved(built_here("auth-file"), arguments),
               "auth-file breaks the contract \"valid-login\"");
}

TEST(AuthCheck, AWrongOptionIsNoBrokenContract) {
  for (const Words& options : {Words{}, Words{"file=/nonexistent/users.txt", "roles.app=d"}}) {
    const Ended ended = run_auth_check(built_here("auth-file"), options);
    EXPECT_EQ(ended.code, 2) << ended.out;
    EXPECT_PRED2(has, ended.err, "does not start with these options");
  }
}

TEST(AuthCheck, ProvesTheMutantWithoutAFault) {
  EXPECT_EQ(proved(built_here("auth-sound"), credentials_of_ann()),
            "interfaces options logins-complete valid-login unknown-users wrong-passwords unknown-tokens "
            "valid-token "
            "concurrency identity valid-identity authorizer decisions memory");
}

TEST(AuthCheck, FailsAPluginThatNeverCompletesALogin) {
  const Ended ended = run_auth_check(built_here("auth-never-completes"), {});
  EXPECT_EQ(ended.code, 1);
  EXPECT_PRED2(has, ended.out, "auth-never-completes breaks the contract \"logins-complete\"");
  EXPECT_PRED2(has, ended.out, "no answer within 5 s");
}

TEST(AuthCheck, FailsAPluginThatAcceptsAnyToken) {
  const Ended ended = run_auth_check(built_here("auth-accepts-any-token"), {});
  EXPECT_EQ(ended.code, 1);
  EXPECT_PRED2(has, ended.out, "auth-accepts-any-token breaks the contract \"unknown-tokens\"");
}

TEST(AuthCheck, NamesTheContractThatEachFaultBreaks) {
  const struct {
    std::string fault, contract, finding;
  } kCases[] = {{"no-interface", "interfaces", "none of the interfaces"},
                {"drops-logins", "logins-complete", "without an answer"},
                {"quotes-the-password", "logins-complete", "contains the password"},
                {"throws-in-verifiers", "logins-complete", "planted exception"},
                {"matches-a-wildcard", "unknown-users", "a login as \"*\""},
                {"caches-by-name", "wrong-passwords", "with another password"},
                {"compares-a-prefix", "wrong-passwords", "one more byte"},
                {"forgetful-issuer", "issuer", "turned into the external user \"ann\""},
                {"nameless-principal", "valid-token", "a name that is empty"},
                {"ignores-a-suffix", "valid-token", "four more bytes"},
                {"identifies-nobody", "identity", "without giving the sink a principal"},
                {"blocks-the-loop", "authorizer", "must not block"},
                {"reads-one-key", "decisions", "among other keys"},
                {"open-channel", "channel", "readable on the wire"}};
  for (const auto& [fault, contract, finding] : kCases) {
    Words arguments = credentials_of_ann();
    arguments.push_back("fault=" + fault);
    const Ended ended = run_auth_check(built_here("auth-sound"), arguments);
    EXPECT_EQ(ended.code, 1) << fault;
    EXPECT_PRED2(has, ended.out, "breaks the contract \"" + contract + "\"");
    EXPECT_PRED2(has, ended.out, finding);
  }
  for (const std::string contract : {"tampering", "plaintext-clients"})
    EXPECT_EQ(run_auth_check(built_here("auth-sound"), {"fault=open-channel", "--only", contract}).code, 1)
        << contract;
}

// ---- A member whose plugin throws. tests/core/auth has verifiers that hang or return nonsense.

constexpr char kThrew[] = "plugin auth-sound: let an exception escape";
constexpr char kPassword[] = "ann's long password";

std::string with_fault(const std::string& fault) {
  return "[[auth]]\nplugin = 'auth-sound'\npath = '" + built_here("auth-sound") + "'\noptions.fault = '" +
         fault + "'\n";
}

TEST(ThrowingPlugin, AVerifierFailsOnlyThatRequest) {
  AuthMember member(with_fault("throws-in-verifiers"));
  member.start();
  for (int i = 0; i < 6; ++i) {  // more often than there are worker threads
    EXPECT_PRED2(has, member.login("eve", "guess"), std::string(kThrew) + ": planted exception");
    EXPECT_PRED2(has, member.put_team_key("guess"), kThrew);
  }
  EXPECT_PRED2(has, member.login("huge", "guess"), std::string(kThrew) + ": std::bad_alloc");
  EXPECT_EQ(member.put_team_key(member.login("ann", kPassword)), "ok");
  EXPECT_EQ(member.put_team_key("token-of-ann"), "ok");
  EXPECT_EQ(member.stop(), 0);
}

TEST(ThrowingPlugin, AnIssuerFailsTheLogin) {
  AuthMember member(with_fault("throws-in-issuer"));
  member.start();
  EXPECT_PRED2(has, member.login("ann", kPassword), kThrew);
  EXPECT_EQ(member.stop(), 0);
}

TEST(ThrowingPlugin, AnIdentityOrAnAuthorizerDeniesFromThenOn) {
  for (const std::string fault : {"throws-in-identity", "throws-in-authorizer"}) {
    AuthMember member(with_fault(fault));
    member.start();
    const std::string token = fault == "throws-in-identity" ? "" : "token-of-ann";
    EXPECT_PRED2(has, member.put_team_key(token), kThrew);
    EXPECT_PRED2(has, member.put_team_key(token), std::string(kThrew) + " earlier");
    EXPECT_EQ(member.stop(), 0);
  }
}

TEST(ThrowingPlugin, ALockThatItLeftLockedDoesNotStopTheLoop) {
  AuthMember member(with_fault("throws-with-a-lock"));
  member.start();
  EXPECT_PRED2(has, member.login("ann", kPassword), kThrew);
  EXPECT_PRED2(has, member.put_team_key("token-of-ann"), std::string(kThrew) + " earlier");
  EXPECT_EQ(member.stop(), 0);
}

TEST(HangingPlugin, OnTheLoopItIsNamedInTheLog) {
  AuthMember member(with_fault("hangs-in-authorizer"));
  member.start();
  const TempDir dir;
  const Process put(member.etcdctl_command({std::string("--user=ann:") + kPassword, "put", "/team/k", "v"}),
                    dir / "put");
  ASSERT_TRUE(
      wait_until(Millis(60'000), [&] { return has(member.log(), "an auth plugin blocks the member"); }));
  EXPECT_PRED2(has, member.log(), R"(must return at once","plugin":"auth-sound")");
  EXPECT_EQ(put.out(), "");
}

TEST(ThrowingPlugin, LoadEndsTheStart) {
  const AuthMember member(with_fault("throws-in-load"));
  const Ended ended = run(member.command);
  EXPECT_EQ(ended.code, 1);
  EXPECT_PRED2(has, ended.err, "auth-sound: let an exception escape: planted exception");
}

}  // namespace
}  // namespace quorate::test
