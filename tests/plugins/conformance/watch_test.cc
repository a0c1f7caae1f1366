// The four kinds of fault that quorate-plugin-check watches for, and sound plugins that look similar.
#include "plugins/conformance/checker.h"

namespace quorate::check {
namespace {

using Words = std::vector<std::string>;

class Watch : public testing::Test {
 protected:
  Watch() { test::write_text(dir_ / "key", "\xef\xbb\xbfthe plugin's own key\r\n"); }

  Words auth(const std::string& trait) const {
    return {"auth", broken("auth-watched"), "trait=" + trait, "key-file=" + dir_ / "key", "--allowed-key=/a"};
  }
  static Words storage(const std::string& fault) {
    return {"storage", broken("storage-sound"), "fault=" + fault};
  }
  static Words transport(const std::string& fault) {
    return {"transport", broken("transport-planted"), "fault=" + fault};
  }

  static Words only(Words command, const std::string& checks) {
    command.insert(command.end(), {"--only=" + checks, "--timeout=120"});
    return command;
  }
  static void finds(const Words& command, const std::string& check, const std::string& text) {
    SCOPED_TRACE(command[2]);
    expect_broken(only(command, check), check, text);
  }
  static void passes(const Words& command, const std::string& checks, const Names& warnings = {}) {
    const Ended ended = run_checker(only(command, checks));
    EXPECT_EQ(ended.code, 0) << command[2] << ended.out << ended.err;
    EXPECT_EQ(with_verdict(ended, "not proved"), Names{}) << command[2] << ended.out;
    // A sanitizer may make calls too slow to fill a cache.
    if (*plugin::this_sanitizer() != 0 && warnings.empty()) return;
    EXPECT_EQ(with_verdict(ended, "warning"), warnings) << command[2] << ended.out;
  }
  static void finds_growth(const Words& command, const std::string& check, const std::string& workload) {
    if (*plugin::this_sanitizer() == 0) return finds(command, check, workload);
    // The calls may be too slow for more than a warning.
    EXPECT_NE(run_checker(only(command, check)).out.find(workload), std::string::npos) << command[2];
  }

  test::TempDir dir_;
};

TEST_F(Watch, FindsACallThatUsesAFileOrSleeps) {
  finds(auth("uses-host-files"), "authorizer", "authorize() called the host's Files");
  finds(auth("reads-file-once"), "authorizer", "authorize() called fopen");
  finds(auth("reads-system-file"), "authorizer", "/proc/self/stat");
  finds(auth("sleeps-once"), "authorizer", "nanosleep()");
  finds(auth("awaits-a-future"), "authorizer", "authorize() waits");
  finds(storage("mark-reads-file"), "reads", "durable_mark() called the host's Files");
  finds(transport("sleeps"), "unary-calls", "on_data() called usleep()");
}

TEST_F(Watch, FindsALockThatIsHeldOverIo) {
  for (const char* trait : {"reloads-under-lock", "logs-in-under-lock", "refreshes-under-lock"})
    finds(auth(trait), "stalled-backend", "authorize() waits");
  for (const char* engine : {"storage-sound", "storage-direct"})
    finds({"storage", broken(engine), "fault=mark-takes-lock"}, "stalled-disk", "durable_mark() waits");
}

TEST_F(Watch, PassesMutexesAndBackgroundThreads) {
  for (const char* trait :
       {"computes-under-lock", "refreshes", "wakes-a-thread", "drains-a-pipe", "duplicates-stderr"})
    passes(auth(trait), "authorizer,reload,stalled-backend");
  passes(auth("runs-a-program"), "stalled-backend");
  passes(auth("starts-a-library"), "authorizer", {"authorizer"});
  passes(storage("runtime"), "stalled-disk");
}

TEST_F(Watch, FindsSecretsInAnyEncoding) {
  finds(auth("error-has-basic-auth"), "unknown-users",
        "an error's text contains the password or token in base64");
  finds(auth("logs-url"), "unknown-users", "with escapes");
  finds(auth("logs-decimals"), "unknown-users", "as decimal bytes");
  finds(auth("prints-password"), "unknown-users", "on stderr contains");
  finds(auth("logs-hex"), "unknown-tokens", "in hexadecimal");
  finds(auth("logs-most-of-token"), "unknown-tokens", "log contains the password or token");
  finds(auth("counts-by-token"), "unknown-tokens", "the name of a counter contains");
  finds(auth("logs-its-key"), "interfaces", "the value of a secret option");
  finds(storage("error-has-value"), "secrets", "contains a stored value");
  finds(transport("logs-metadata"), "secrets", "contains a client's token");
}

TEST_F(Watch, PassesAFingerprintAndTheNamesOfMetadata) {
  passes(auth("logs-fingerprint"), "interfaces,unknown-tokens,counters");
  passes(transport("logs-metadata-names"), "secrets");
  passes(storage("sound"), "secrets");
}

TEST_F(Watch, FindsMemoryWithoutABound) {
  finds_growth(auth("caches-all-tokens"), "memory", "distinct wrong tokens");
  finds_growth(auth("keeps-requests"), "memory", "the same tokens");
  finds_growth(transport("remembers-calls"), "memory", "connections that have ended");
  finds_growth(storage("leaks-memory"), "leaks", "views that were read");
}

TEST_F(Watch, NamesTheClockByWhichACacheMustExpire) {
  finds_growth(auth("keeps-requests"), "memory", "must expire by the host's Clock");
}

TEST_F(Watch, SendsASlowBackendFewWrongPasswords) {
  Words command = auth("locks-the-account");
  command.insert(command.end(), {"--user=alice", "--password=a long valid password"});
  passes(command, "memory");
}

TEST_F(Watch, PassesBoundedCachesAndWarnsOfDoubtfulGrowth) {
  passes(auth("caches-some-tokens"), "memory");
  passes(auth("keeps-recent-requests"), "memory");
  passes(auth("keeps-recent-reloads"), "memory");
  passes(auth("keeps-old-policies"), "memory", {"memory"});
  passes(auth("asks-a-backend"), "memory", {"memory"});
  passes(auth("slow-cache"), "memory", {"memory"});
  passes(auth("slowly-keeps-hashes"), "memory", {"memory"});
  passes(auth("answers-from-a-pool"), "memory");
  passes(transport("none"), "memory");
  passes(transport("keeps-buffer"), "memory", {"memory"});
}

TEST_F(Watch, FindsFiguresThatAReloadOrAReopenContradicts) {
  finds(auth("reload-resets-counter"), "counters", "refusals has fallen");
  finds(auth("reload-doubles-counter"), "counters", "refusals doubles");
  finds(auth("reload-repeats-certificate"), "reload", "repeats the certificate");
  finds(auth("version-follows-attempts"), "policy-version", "each failed reload()");
  finds(storage("size-restarts"), "figures", "approximate_size() went from");
  finds(storage("entries-restart"), "figures", "was the number of entries, which is 397");
}

TEST_F(Watch, PassesFiguresThatChangeForAReason) {
  passes(auth("none"), "counters,reload,policy-version");
  passes(storage("sound"), "figures");
  passes(storage("preallocates"), "figures");
}

TEST_F(Watch, TheSummaryTellsOpenChecksFromInterfacesThatAreNotOffered) {
  const Ended ended = run_checker(only(auth("none"), "identity,channel,valid-login"));
  EXPECT_TRUE(
      ended.out.ends_with("\nUnproved checks: 2 for what the plugin does not offer, and 1 for what it does: "
                          "valid-login.\nauth-watched passes: 0 proved, 3 not proved.\n"))
      << ended.out;
}

TEST_F(Watch, TheReportEndsWithWhatWasNotChecked) {
  Words command = only(auth("none"), "authorizer,identity");
  command.emplace_back("--password=short");
  const Ended ended = run_checker(command);
  for (const char* text :
       {"\nunchecked   for the reasons above: identity\n", "\nunchecked   leaks of the valid password"})
    EXPECT_NE(ended.out.find(text), std::string::npos) << ended.out;
  EXPECT_TRUE(ended.out.ends_with("\nauth-watched passes: 1 proved, 1 not proved.\n")) << ended.out;
}

}  // namespace
}  // namespace quorate::check
