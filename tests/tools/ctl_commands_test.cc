// What the recorded scripts cannot show: messages, help, files, signals, TLS and terminals.
#include <gtest/gtest.h>
#include <signal.h>

#include <filesystem>

#include "support/process_server/etcdctl.h"
#include "support/process_server/server.h"
#include "support/tls/pki.h"
#include "support/tools/ctl_run.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/endpoints.h"
#include "tools/ctl/help.h"
#include "tools/ctl/text.h"
#include "tools/ctl/v2/commands.h"

namespace quorate::test {
namespace {

namespace fs = std::filesystem;

// In the script, quoratectl is on the PATH and talks to `endpoint`.
Command shell(const std::string& endpoint, const std::string& script) {
  return {
      {find_program("bash"), "-c", "export TERM=xterm PATH='" QUORATE_BINARY_DIR "/bin':$PATH\n" + script},
      {"ETCDCTL_ENDPOINTS=" + endpoint}};
}

// ---- Without a server

TEST(Mistakes, GetOneLineWithTheNearestMatch) {
  const std::pair<const char*, const char*> cases[] = {
      {"gte a", R"(1 Error: unknown command "gte" for "quoratectl"; did you mean "get"?)"},
      {"delete a", R"(1 Error: unknown command "delete" for "quoratectl"; did you mean "del"?)"},
      {"l", R"(1 Error: unknown command "l" for "quoratectl"; did you mean "ls" or "lease" or "lock"?)"},
      {"xyzzy", R"(1 Error: unknown command "xyzzy" for "quoratectl"; see "quoratectl --help")"},
      {"set a b", R"(1 Error: "set" is a v2 command; set ETCDCTL_API=2, or see "quoratectl --help" for v3)"},
      {"ls -r /", R"(1 Error: unknown flag "-r"; set ETCDCTL_API=2 for the v2 command, )"
                  R"(or see "quoratectl ls --help" for v3)"},
      {"member lsit", R"(1 Error: unknown command "lsit" for "quoratectl member"; did you mean "list"?)"},
      {"alarm clear",
       R"(1 Error: unknown command "clear" for "quoratectl alarm"; choose one of list, disarm)"},
      {"get a --prefx", R"(1 Error: unknown flag "--prefx"; did you mean "--prefix"?)"},
      {"get a -prefix", R"(1 Error: unknown flag "-prefix"; did you mean "--prefix"?)"},
      {"--pasword secret get a", R"(1 Error: unknown flag "--pasword"; did you mean "--password"?)"},
      {"put a -5", R"(1 Error: unknown flag "-5"; put -- before an argument that starts with a dash)"},
      {"get a --limit", "1 Error: the flag --limit needs a value"},
      {"get a --limit ten", R"(1 Error: invalid value "ten" for --limit; expected an integer)"},
      {"get a -w jsn", R"(4 Error: --write-out cannot be "jsn"; did you mean "json"?)"},
      {"lease grant", "128 Error: missing argument; usage: quoratectl lease grant SECONDS"},
      {"del a b c", R"(128 Error: unexpected argument "c"; usage: quoratectl del [flags] KEY [RANGE_END])"},
      {"get a --cacert=", "128 Error: --cacert is empty; name a file, or remove the flag"},
      {"'a\nb\x1b'", R"(1 Error: unknown command "a\nb\x1b" for "quoratectl"; see "quoratectl --help")"}};
  for (const auto& [line, expected] : cases)
    EXPECT_EQ(outcome(unused_endpoint(), line), std::string(expected) + "\n");
}

TEST(Mistakes, AMalformedEndpointIsNamedWithItsCorrection) {
  const auto checked = [](const char* endpoint) -> std::string {
    try {
      return ctl::check_endpoint(endpoint, 1);
    } catch (const ctl::Failure& failure) {
      return failure.what();
    }
  };
  const std::pair<const char*, const char*> wrong[] = {{"htp://db:1", "http://db:1"},
                                                       {"htps://db:1", "https://db:1"},
                                                       {"http:/db:1", "http://db:1"},
                                                       {"http//db:1", "http://db:1"},
                                                       {"db", "db:2379"},
                                                       {"db;1", "db:1"},
                                                       {"db:port", "db:2379"},
                                                       {"db:70000", "db:2379"},
                                                       {"2379", "127.0.0.1:2379"},
                                                       {"::1:2379", "[::1]:2379"},
                                                       {"/run/db", "unix:///run/db"}};
  for (const auto& [typed, meant] : wrong) {
    EXPECT_PRED2(has, checked(typed), "invalid endpoint " + ctl::go_quote(typed));
    EXPECT_PRED2(has, checked(typed), "did you mean " + ctl::go_quote(meant));
  }
  for (const char* good : {"db:1", "https://db.example:1", "[::1]:1", "unix:///run/db", "unixs:db"})
    EXPECT_EQ(checked(good), good);
  EXPECT_EQ(checked("HTTP://db:1/"), "http://db:1");
  EXPECT_EQ(checked("https://db"), "https://db:443");
}

TEST(Mistakes, JoinedShortFlagsAreSeparated) {
  EXPECT_EQ(outcome(run(shell(unused_endpoint(), "ETCDCTL_API=2 quoratectl ls -rp"))),
            "1 Error: unknown flag \"-rp\"; did you mean \"-r -p\"?\n");
}

TEST(Mistakes, APasswordInAnEndpointIsNotPrinted) {
  const std::string endpoint = unused_endpoint();
  for (const char* login : {"bob:SECRET@", "htp://bob:a/@SECRET@"}) {
    for (const char* script : {"quoratectl get a --debug", "ETCDCTL_API=2 quoratectl --debug ls"}) {
      const std::string result = outcome(run(shell(login + endpoint, script)));
      EXPECT_FALSE(has(result, "SECRET")) << result;
      EXPECT_PRED2(has, result, endpoint + "\": give the user and password with --user");
    }
  }
}

TEST(Mistakes, AnEndpointThatIsDownIsNamed) {
  const std::string endpoint = unused_endpoint();
  for (const char* line : {"get a", "watch a", "lock a", "elect -l a"}) {
    const std::string result = outcome(endpoint, std::string("--command-timeout=300ms ") + line);
    EXPECT_PRED2(has, result, "1 Error: context deadline exceeded: cannot connect to " + endpoint);
    EXPECT_EQ(split_lines(result).size(), 1u) << result;
  }
}

TEST(Mistakes, ACallWithoutALimitNamesWhyItsLoginFailed) {
  const std::string endpoint = unused_endpoint();
  EXPECT_PRED2(has, outcome(endpoint, "--user=root:pw compaction 1"),
               "1 Error: context deadline exceeded: cannot connect to " + endpoint);
}

TEST(Parser, ReadsGoFlagSyntax) {
  const ctl::Arguments arguments =
      ctl::parse(ctl::v3_program(), {"--endpoints", "a:1, b:2", "--limit=2", "--password", "--hex", "g",
                                     "--prefix", "", "--user=", "--endpoints=c:3",
                                     "--insecure-transport=false", "--dial-timeout=1m1.5s", "--", "--rev"});
  EXPECT_EQ(arguments.command->name, "get");
  EXPECT_EQ(arguments.operands, (std::vector<std::string>{"", "--rev"}));
  EXPECT_EQ(arguments.list("endpoints"), (std::vector<std::string>{"a:1", "b:2", "c:3"}));
  EXPECT_EQ(arguments.integer("limit"), 2);
  EXPECT_EQ(arguments.text("password"), "--hex");
  EXPECT_EQ(arguments.duration("dial-timeout"), Millis(61500));
  EXPECT_TRUE(arguments.boolean("prefix") && arguments.given("user"));
  EXPECT_FALSE(arguments.boolean("hex") || arguments.boolean("insecure-transport") || arguments.given("rev"));
}

// A failure here means that a new command lacks added() in the command table.
TEST(Parser, AbbreviationsOfEtcdctlKeepTheirMeaning) {
  const std::pair<const char*, const char*> groups[] = {
      {"",
       "put get del watch txn compaction lease lock elect member endpoint alarm defrag move-leader snapshot "
       "make-mirror check downgrade auth user role completion options version"},
      {"member", "list add promote update remove"},
      {"endpoint", "health status hashkv"},
      {"alarm", "list disarm"},
      {"snapshot", "save status restore"},
      {"lease", "grant keep-alive timetolive revoke list"},
      {"auth", "enable disable status"},
      {"user", "add get list passwd grant-role revoke-role delete"},
      {"role", "add get list grant-permission revoke-permission delete"},
      {"check", "perf datascale"},
      {"downgrade", "validate enable cancel"}};
  const auto meaning = [](const std::string& group, const std::string& word) {
    const ctl::Program& program = ctl::v3_program();
    const ctl::Command* found =
        ctl::find_subcommand(program, ctl::find_subcommand(program, nullptr, group), word);
    return found == nullptr ? "" : std::string(ctl::last_word(*found));
  };
  for (const auto& [group, text] : groups) {
    const std::vector<std::string> names = quorate::split(text, ' ');
    for (const std::string& name : names) {
      for (std::string word = name; !word.empty(); word.pop_back()) {
        const auto matches =
            std::ranges::count_if(names, [&](const std::string& n) { return n.starts_with(word); });
        EXPECT_EQ(meaning(group, word), matches == 1 ? name : "") << group << " " << word;
      }
    }
  }
  EXPECT_EQ(meaning("", "stat"), "status");
  EXPECT_EQ(meaning("", "loca"), "local-cluster");
}

TEST(Parser, EveryFlagMayStandBeforeEachWordOfItsCommand) {
  for (const ctl::Program* program : {&ctl::v3_program(), &ctl::v2::program()}) {
    for (const ctl::Command& command : program->commands) {
      if (!command.run) continue;
      std::vector<std::string> plain = quorate::split(command.name, ' ');
      const std::vector<std::string> operands(command.min_operands, "get");
      plain.insert(plain.end(), operands.begin(), operands.end());
      for (const ctl::Flag* flag : ctl::flags_of(*program, &command)) {
        // A value may look like a command.
        std::vector<std::string> typed = {"--" + std::string(flag->name), "watch"};
        if (flag->type == ctl::FlagType::kInt || flag->type == ctl::FlagType::kDuration) typed[1] = "0";
        if (flag->type == ctl::FlagType::kBool) typed.pop_back();
        for (size_t at = 0; at <= plain.size(); ++at) {
          std::vector<std::string> words = plain;
          words.insert(words.begin() + static_cast<ptrdiff_t>(at), typed.begin(), typed.end());
          SCOPED_TRACE(quorate::join(words, " "));
          const ctl::Arguments arguments = ctl::parse(*program, words);
          ASSERT_EQ(arguments.command, &command);
          EXPECT_EQ(arguments.operands, operands);
          EXPECT_EQ(arguments.text(flag->name), typed.size() == 2 ? typed[1] : "true");
        }
      }
    }
  }
}

TEST(Parser, ShortFlagsAndVersionMayFollowOtherFlags) {
  const ctl::Arguments get = ctl::parse(ctl::v3_program(), {"-wjson", "--rev", "3", "--limit=1", "g", "a"});
  EXPECT_EQ(get.text("write-out") + get.text("rev") + get.text("limit") + get.operands.at(0), "json31a");
  EXPECT_EQ(ctl::parse(ctl::v2::program(), {"-ttl", "5", "-o", "json", "set", "a"}).integer("ttl"), 5);
  EXPECT_EQ(ctl::parse(ctl::v2::program(), {"--no-sync", "-v"}).command->name, "version");
  EXPECT_PRED2(has, outcome(unused_endpoint(), "--version"), "0 quoratectl version: ");
  EXPECT_PRED2(has, outcome(unused_endpoint(), "--limit 1 put a b"), R"(1 Error: unknown flag "--limit")");
}

TEST(Version, BeginsWithTheLinesOfTheToolWhoseNameItRunsUnder) {
  for (const std::string name : {"etcdctl", "etcdutl"}) {
    const Ended ended = run(shell(unused_endpoint(), "exec -a /usr/bin/" + name + " quoratectl version"));
    EXPECT_TRUE(ended.out.starts_with(name + " version: 3.7.1\nAPI version: 3.7\nquoratectl version: "))
        << ended.out;
  }
}

TEST(Mistakes, AVariableThatEndsInACarriageReturnIsNamed) {
  for (const std::string api : {"2", "3"}) {
    const Ended ended = run({{kProgram, "version"}, {"ETCDCTL_API=" + api, "ETCDCTL_USER=bob:secret\r"}});
    EXPECT_EQ(
        ended.err,
        "Warning: \"ETCDCTL_USER\" ends in a carriage return; save the file that sets it with Unix line "
        "ends\n");
  }
}

// The tables hold views, which must not refer to a local of the function that built them.
TEST(Help, IsPlainText) {
  const auto is_text = [](const std::string& text) {
    return std::all_of(text.begin(), text.end(), [](char c) { return c == '\n' || (c >= ' ' && c <= '~'); });
  };
  const std::string page = run({{kProgram, "__man"}}).out;
  EXPECT_PRED1(is_text, page);
  for (const std::string command : {"set", "mk", "update"}) {
    const std::string help = run({{kProgram, command, "--help"}, {"ETCDCTL_API=2"}}).out;
    EXPECT_PRED2(has, help, "\nWithout VALUE, the value is read from standard input.\n");
  }
}

TEST(Help, EveryCommandHasAnExampleThatParses) {
  const ctl::Program& program = ctl::v3_program();
  for (const ctl::Command& command : program.commands) {
    EXPECT_PRED2(has, ctl::help_text(program, &command), "Examples:\n  ");
    for (const std::string& example : quorate::split(command.examples, '\n')) {
      std::string line = example.substr(example.find("quoratectl ") + strlen("quoratectl "));
      line.resize(std::min(line.find_first_of("<)"), line.size()));
      EXPECT_EQ(ctl::parse(program, shell_words(line)).command, &command) << example;
    }
  }
  const std::string help = outcome(unused_endpoint(), "lease grant --help");
  EXPECT_PRED2(has, help, "0 Create a lease");
  EXPECT_EQ(outcome(unused_endpoint(), "help lease grant"), help);
}

TEST(Help, TheManPageRendersWithoutWarnings) {
  if (find_program("man").empty()) GTEST_SKIP() << "needs man";
  const Ended ended = run(shell(unused_endpoint(), "quoratectl __man | MANWIDTH=120 man --warnings -l -"));
  ASSERT_EQ(ended.err, "");
  for (const ctl::Command& command : ctl::v3_program().commands)
    EXPECT_PRED2(has, ended.out, ctl::usage_of(ctl::v3_program(), command));
}

TEST(Help, BashCompletesCommandsFlagsAndValues) {
  const Ended ended = run(shell(unused_endpoint(), R"(source <(quoratectl completion bash)
      for COMP_LINE in 'quoratectl mem' 'quoratectl --endpoints a:1 alarm ' 'quoratectl get a --pr' \
          'quoratectl -w j' 'quoratectl get --order=D' 'quoratectl endpoint status --cl' 'quoratectl completion z'; do
        COMP_POINT=${#COMP_LINE} && _quoratectl quoratectl && echo "${COMPREPLY[*]}"
      done)"));
  EXPECT_EQ(outcome(ended),
            "0 member\nlist disarm\n--prefix --print-value-only\njson\nDESCEND\n--cluster\nzsh\n");
}

TEST(Text, IsFormattedAsInGo) {
  using std::chrono::nanoseconds;
  EXPECT_EQ(ctl::format_duration(nanoseconds(1500)), "1.5µs");
  EXPECT_EQ(ctl::format_duration(nanoseconds(9'506'604)), "9.506604ms");
  EXPECT_EQ(ctl::format_duration(Millis(3'600'050)), "1h0m0.05s");
  EXPECT_EQ(ctl::format_bytes(20480) + ctl::format_bytes(1ull << 31) + ctl::format_bytes(0),
            "20 kB2.1 GB0 B");
  EXPECT_EQ(ctl::format_quota(2u << 30) + ctl::format_quota(64u << 20) + ctl::format_quota(500'000'000),
            "2 GiB64 MiB500 MB");
  EXPECT_EQ(ctl::format_table({"HASH", "ID"}, {{"1234567", "µ"}}),
            "┌─────────┬────┐\n│  HASH   │ ID │\n├─────────┼────┤\n│ 1234567 │  µ │\n└─────────┴────┘\n");
  for (const char* malformed : {R"("a)", R"("\x1")", R"("\q")", R"("\777")", "'a", "\"\\"})
    EXPECT_FALSE(ctl::split_words(malformed)) << malformed;
}

// ---- With a server

class Ctl : public testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(server_.start()) << server_.log(); }
  std::string ctl(const std::string& line) { return outcome(server_.endpoint(), line); }
  Command in_folder(const std::string& script) {
    return shell(server_.endpoint(), "cd '" + dir_.path() + "' && " + script);
  }
  std::string sh(const std::string& script) { return outcome(run(in_folder(script))); }
  std::unique_ptr<Process> start(const std::string& script) {
    return std::make_unique<Process>(in_folder(script), dir_ / ("log" + std::to_string(++started_)));
  }
  static bool prints(const Process& process, const std::string& text) {
    return wait_until(kWait, [&] { return has(process.out() + process.err(), text); });
  }

  TempDir dir_;
  Server server_{quorate(), {{"--bcrypt-cost=4", "--election-timeout=100", "--heartbeat-interval=10"}, ""}};
  int started_ = 0;
};

TEST_F(Ctl, VariablesSetGlobalFlags) {
  EXPECT_EQ(sh("quoratectl put a 1 && ETCDCTL_HEX=true quoratectl get a"), "0 OK\n\\x61\n\\x31\n");
  EXPECT_EQ(sh("ETCDCTL_HEX=1 quoratectl get a --hex"),
            "1 Error: both --hex and ETCDCTL_HEX are set; remove one of them\n");
  EXPECT_PRED2(has, sh("ETCDCTL_DIAL_TIMEOUT=5 quoratectl get a"),
               "1 Error: invalid value \"5\" for ETCDCTL_DIAL_TIMEOUT");
  EXPECT_PRED2(has, sh("ETCDCTL_CACRT=x quoratectl get a"), "did you mean \"ETCDCTL_CACERT\"?");
  EXPECT_FALSE(has(sh("quoratectl get a --debug --user=u:secret --auth-jwt-token=secret"), "secret"));
}

TEST_F(Ctl, AnEmptyPasswordAtAPromptIsRefusedOrMeansNoLogin) {
  EXPECT_PRED2(has, sh("echo | quoratectl user add c"), "Error: the password is empty");
  EXPECT_PRED2(has, sh("quoratectl --user a put k v </dev/null"), "0 OK\n");
}

TEST_F(Ctl, InputAndOutputKeepTheirBytes) {
  EXPECT_EQ(sh("head -c 1000000 /dev/urandom >v && quoratectl put k <v && "
               "quoratectl get k --print-value-only | head -c -1 | cmp - v"),
            "0 OK\n");
  EXPECT_PRED2(has, sh("quoratectl get k >/dev/full"), "6 Error: cannot write to standard output");
  EXPECT_EQ(
      sh(R"(printf '\xef\xbb\xbfver("k") = "1"\r\n\r\nput a 1\r\n\r\n\r\n' | quoratectl txn && quoratectl get a)"),
      "0 SUCCESS\n\nOK\na\n1\n");
}

TEST_F(Ctl, ADeadEndpointDoesNotHideTheOthers) {
  EXPECT_EQ(sh(R"(printf 'pw\npw\n' | quoratectl user add root 2>/dev/null && quoratectl auth enable)"),
            "0 User root created\nAuthentication Enabled\n");
  EXPECT_EQ(sh(R"(printf 'pw\nvalue' | quoratectl --user root put a)"), "0 OK\nPassword: \n");
  const std::string dead = unused_endpoint(), both = dead + "," + server_.endpoint();
  EXPECT_EQ(outcome(both, "--user root:pw get a"), "0 a\nvalue\n");
  const std::string health = outcome(both, "--user root:pw --command-timeout=2s endpoint health");
  EXPECT_PRED2(has, health, "1 " + server_.endpoint() + " is healthy");
  EXPECT_PRED2(has, health, dead + " is unhealthy");
}

TEST_F(Ctl, AlarmsAreShownAndDisarmed) {
  server_.setup().flags.emplace_back("--quota-backend-bytes=100000");
  ASSERT_EQ(server_.stop(), 0);
  ASSERT_TRUE(server_.start());
  EXPECT_PRED2(has, sh("head -c 200000 /dev/zero | quoratectl put a"), "database space exceeded");
  const std::string alarm =
      "0 memberID:" + std::to_string(identity_of(server_.connect()).member) + " alarm:NOSPACE\n";
  EXPECT_EQ(ctl("alarm list"), alarm);
  EXPECT_PRED2(has, ctl("endpoint health"), "Active Alarm(s): NOSPACE");
  EXPECT_EQ(ctl("alarm disarm"), alarm);
  EXPECT_EQ(ctl("alarm list"), "0 ");
}

TEST_F(Ctl, WatchAndKeepAliveOutliveARestart) {
  const std::string lease = ctl("lease grant 3").substr(strlen("0 lease "), 16);
  const auto renewer = start("exec quoratectl lease keep-alive --command-timeout=30s " + lease);
  const auto watcher = start("ETCDCTL_WATCH_KEY=a exec quoratectl watch --rev=1");
  EXPECT_EQ(ctl("put a 1"), "0 OK\n");
  ASSERT_TRUE(prints(*watcher, "PUT\na\n1\n") && prints(*renewer, "keepalived"));
  server_.kill9();
  ASSERT_TRUE(server_.start());
  EXPECT_EQ(ctl("put a 2"), "0 OK\n");
  EXPECT_TRUE(prints(*watcher, "2\n"));
  EXPECT_EQ(watcher->out(), "PUT\na\n1\nPUT\na\n2\n");
  (void)ctl("lease revoke " + lease);
  EXPECT_EQ(renewer->wait(kWait), 2);
  EXPECT_PRED2(has, renewer->out(), "expired or revoked.\n");
}

TEST_F(Ctl, QuietWatchesOutliveACompactionAndARestartAndPrintNoProgress) {
  server_.kill9();
  server_.setup().flags.emplace_back("--watch-progress-notify-interval=100ms");
  ASSERT_TRUE(server_.start());
  ASSERT_EQ(sh("mkfifo in && quoratectl put a first"), "0 OK\n");
  std::vector<std::unique_ptr<Process>> watchers;
  for (const std::string format : {"simple", "json", "fields", "protobuf"})
    watchers.push_back(start("exec quoratectl watch a --rev=1 -w " + format));
  watchers.push_back(start("exec 3<>in && echo watch a --rev=1 >&3 && exec quoratectl watch -i <&3"));
  Server copy(quorate());
  ASSERT_TRUE(copy.start());
  const auto mirror = start("exec quoratectl make-mirror --prefix=a --rev=2 " + copy.endpoint());
  const auto is_mirrored = [&](const char* value) {
    return wait_until(kWait, [&] { return has(outcome(copy.endpoint(), "get a"), value); });
  };
  // JSON has the values in base64.
  const auto all_print = [&](const char* value, const char* encoded) {
    for (size_t i = 0; i < watchers.size(); ++i)
      ASSERT_TRUE(prints(*watchers[i], i == 1 ? encoded : value)) << i << watchers[i]->err();
  };
  ASSERT_NO_FATAL_FAILURE(all_print("first", "Zmlyc3Q="));
  ASSERT_TRUE(is_mirrored("first"));

  ASSERT_EQ(sh("quoratectl put b 1 && quoratectl put b 2"), "0 OK\nOK\n");
  // By the third notification of a new watch, the others have had theirs.
  ASSERT_TRUE(prints(*start("exec quoratectl watch a --progress-notify"),
                     "progress notify: 4\nprogress notify: 4\nprogress notify: 4\n"));
  for (const auto& watcher : watchers) EXPECT_FALSE(has(watcher->out(), "progress")) << watcher->out();
  EXPECT_EQ(split_lines(watchers[1]->out()).size(), 1u);
  ASSERT_PRED2(has, ctl("compaction 4"), "0 compacted");
  server_.kill9();
  ASSERT_TRUE(server_.start());
  ASSERT_EQ(ctl("put a second"), "0 OK\n");
  ASSERT_NO_FATAL_FAILURE(all_print("second", "c2Vjb25k"));
  EXPECT_TRUE(is_mirrored("second")) << mirror->err();
  EXPECT_EQ(watchers.back()->out(), "PUT\na\nfirst\nPUT\na\nsecond\n");
}

TEST_F(Ctl, InteractiveWatchTakesSeveralRequests) {
  EXPECT_EQ(sh("mkfifo in && quoratectl put a 1 && quoratectl put 'b b' 2"), "0 OK\nOK\n");
  const auto watcher = start("exec quoratectl watch -i <in");
  {
    const std::unique_ptr<FILE, int (*)(FILE*)> input(fopen((dir_ / "in").c_str(), "we"), fclose);
    for (const auto& [line, shown] : {std::pair("wach a\n", "did you mean \"watch\""),
                                      {"watch a --rev 1\n", "PUT\na\n1\n"},
                                      {"watch --rev=1 'b b' -- printenv ETCD_WATCH_KEY\n", "2\n\"b b\"\n"},
                                      {"progress\n", "progress notify: 3\n"}}) {
      fputs(line, input.get());
      fflush(input.get());
      EXPECT_TRUE(prints(*watcher, shown)) << line << watcher->out() << watcher->err();
    }
  }
  EXPECT_EQ(watcher->wait(kWait), 3);
}

TEST_F(Ctl, ALockIsHeldExactlyWhileItsCommandRuns) {
  EXPECT_EQ(
      sh("echo 0 >n; for i in 1 2 3 4; do quoratectl lock l -- sh -c 'n=$(cat n); quoratectl get "
         "$ETCD_LOCK_KEY "
         ">/dev/null; echo $((n + 1)) >n; echo $ETCD_LOCK_REV >>revs' & done; wait; sort -cnu revs && cat n"),
      "0 4\n");
  const auto holder = start("exec quoratectl lock l -- sh -c 'kill $PPID $$; exec sleep 600'");
  EXPECT_EQ(holder->wait(kWait), 128 + SIGTERM);
  EXPECT_EQ(ctl("get l/ --prefix"), "0 ");

  const auto loser = start("exec quoratectl lock l");
  ASSERT_TRUE(prints(*loser, "l/"));
  EXPECT_EQ(ctl("del l/ --prefix"), "0 1\n");
  EXPECT_EQ(loser->wait(kWait), 1);
}

TEST_F(Ctl, SignalsDoNotReleaseTheLockOfARunningCommand) {
  const auto holder = start(
      "touch busy; exec quoratectl lock l -- sh -c 'echo $ETCD_LOCK_KEY >key; echo running; "
      "(while test -e busy; do sleep 0.05; done); exit 7'");
  ASSERT_TRUE(prints(*holder, "running"));
  for (const int number : {SIGTERM, SIGINT}) {
    holder->signal(number);
    EXPECT_EQ(sh("timeout 1 quoratectl lock l echo overlap 2>/dev/null"), "124 ");
  }
  fs::remove(dir_ / "busy");
  EXPECT_EQ(holder->wait(kWait), 7);
  EXPECT_EQ(sh("quoratectl get $(cat key)"), "0 ");
}

TEST_F(Ctl, ASnapshotIsSavedInspectedAndRestored) {
  EXPECT_EQ(sh("quoratectl put a 1 && quoratectl snapshot save s.db | head -1 && stat -c %a s.db*"),
            "0 OK\nSnapshot saved at s.db\n600\n");
  EXPECT_PRED2(has, sh("quoratectl snapshot status s.db -w json"), R"("revision":2,"totalKey":1,)");
  EXPECT_PRED2(has, sh("head -c -1 s.db >cut.db; quoratectl snapshot restore cut.db"), "1 Error: ");
  EXPECT_FALSE(fs::exists(dir_ / "default.etcd"));

  Server restored(quorate());
  const std::string restore =
      "quoratectl snapshot restore s.db --bump-revision=100 --mark-compacted --data-dir=" +
      restored.data_dir() + " --initial-advertise-peer-urls=" + restored.peer_url();
  EXPECT_EQ(sh(restore), "0 Snapshot restored to " + restored.data_dir() + "\n");
  const std::string refused = sh(restore);
  EXPECT_PRED2(has, refused, "1 Error: cannot restore from ");
  EXPECT_PRED2(has, refused, " already has data; move it away or use another directory\n");
  ASSERT_TRUE(restored.start()) << restored.log();
  EXPECT_EQ(outcome(restored.endpoint(), "get a"), "0 a\n1\n");
  EXPECT_PRED2(has, outcome(restored.endpoint(), "get a -w json"), "\"revision\":102");
}

TEST_F(Ctl, AFailedSaveKeepsTheOldSnapshot) {
  write_text(dir_ / "s.db", "old");
  EXPECT_PRED2(has, sh("ulimit -f 4; quoratectl snapshot save s.db"), "5 Error: cannot write \"s.db.part\"");
  EXPECT_EQ(sh("ls s.db*"), "0 s.db\n");
  EXPECT_PRED2(has, sh("flock s.db.part quoratectl snapshot save s.db; rm s.db.part"),
               "another process is saving");
  EXPECT_PRED2(has, sh("mkdir d; quoratectl snapshot save d"), "5 Error: cannot save to \"d\"");

  server_.process().signal(SIGSTOP);
  const auto saver = start("exec quoratectl snapshot save --allow-stale s.db");
  EXPECT_TRUE(wait_until(kWait, [&] { return fs::exists(dir_ / "s.db.part"); }));
  saver->signal(SIGINT);
  EXPECT_EQ(saver->wait(kWait), 5);
  EXPECT_EQ(sh("cat s.db*"), "0 old");
}

TEST_F(Ctl, ProgressIsShownOnATerminalOnly) {
  if (find_program("script").empty()) GTEST_SKIP() << "needs script, of bsdutils";
  const std::string shown =
      sh("script -qec 'quoratectl snapshot save s.db && quoratectl snapshot restore s.db' /dev/null");
  EXPECT_PRED2(has, shown, "Saving [========================] 100%");
  EXPECT_PRED2(has, shown, "\r\x1b[KSnapshot saved at s.db");
  EXPECT_EQ(sh("quoratectl snapshot save s.db >/dev/null"), "0 ");
}

TEST_F(Ctl, AMirrorCopiesAndFollows) {
  Server destination(quorate());
  ASSERT_TRUE(destination.start());
  EXPECT_EQ(sh("for t in 1 2 3 4 5 6; do { echo; seq -f \"put /a/$t/%g v\" 100; echo; echo; } | quoratectl "
               "txn; done | grep -c OK"),
            "0 600\n");
  const auto mirror = start("exec quoratectl make-mirror --prefix=/a/ --dest-prefix=/b/ --max-txn-ops=50 " +
                            destination.endpoint());
  const auto count_becomes = [&](const std::string& count) {
    return wait_until(kWait, [&] {
      return has(outcome(destination.endpoint(), "get '' --prefix --count-only -w fields"),
                 "\"Count\" : " + count + "\n");
    });
  };
  EXPECT_TRUE(count_becomes("600")) << mirror->err();
  EXPECT_EQ(sh("quoratectl put /other 1 && quoratectl put /a/new 2 && quoratectl del /a/1/ --prefix"),
            "0 OK\nOK\n100\n");
  EXPECT_TRUE(count_becomes("501")) << mirror->err();
  EXPECT_EQ(outcome(destination.endpoint(), "get /b/new"), "0 /b/new\n2\n");
}

TEST_F(Ctl, ChecksMeasureAndRemoveTheirKeys) {
  EXPECT_EQ(ctl("put /mine/a 1"), "0 OK\n");
  EXPECT_PRED2(has, ctl("check perf --prefix=/mine/"), "3 Error: the prefix \"/mine/\" has keys");
  const std::string perf = ctl("check perf --duration=1s --auto-compact");
  EXPECT_PRED2(has, perf, "Compacted with revision");
  EXPECT_PRED2(has, perf, " writes/s\n");
  EXPECT_TRUE(perf.ends_with(perf[0] == '0' ? "\nPASS\n" : "\nFAIL\n"))
      << perf;  // a busy machine may fail it
  EXPECT_PRED2(has, ctl("check datascale --command-timeout=30s"),
               "\nPASS: Approximate system memory used : ");
  EXPECT_EQ(ctl("get '' --prefix"), "0 /mine/a\n1\n");
}

TEST(Tls, OnePortServesHttpAndHttps) {
  const TempDir dir;
  const Credential ca = Credential::authority("ca");
  const std::string trusted = ca.write(dir / "ca") + ".crt", own = ca.issue().write(dir / "own");
  const std::string endpoint = unused_endpoint(), plain = "http://" + endpoint,
                    secure = "https://" + endpoint;
  Server server(quorate(), {{"--listen-client-urls=" + plain + "," + secure, "--cert-file=" + own + ".crt",
                             "--key-file=" + own + ".key", "--trusted-ca-file=" + trusted},
                            ""});
  ASSERT_TRUE(server.start()) << server.log();
  const std::string identity = " --cert=" + own + ".crt --key=" + own + ".key";
  EXPECT_EQ(outcome(plain, "put a 1"), "0 OK\n");
  EXPECT_EQ(outcome(secure, "get a --cacert=" + trusted + identity), "0 a\n1\n");
  EXPECT_PRED2(has, outcome(secure, "get a --command-timeout=300ms --cacert=" + trusted), "1 Error: ");
  for (const char* line :
       {"the TLS flags do not apply to this URL", "traffic insecurely", "traffic securely"})
    EXPECT_PRED2(has, server.log(), line);
}

// Each certificate names only its member's address, and the system would dial from 127.0.0.1.
TEST(Tls, SetMemberLocalAddrLetsMembersOfOneMachineVerifyEachOther) {
  const TempDir dir;
  const Credential ca = Credential::authority("ca");
  const std::string trusted = ca.write(dir / "ca") + ".crt";
  const std::vector<std::string> hosts = {"127.0.0.2", "127.0.0.3"};
  const std::string port = std::to_string(free_port());
  const auto url_of = [&](const std::string& host) { return "https://" + host + ":" + port; };
  const std::string cluster = hosts[0] + "=" + url_of(hosts[0]) + "," + hosts[1] + "=" + url_of(hosts[1]);
  std::vector<std::unique_ptr<Server>> members;
  for (const std::string& host : hosts) {
    const std::string own = ca.issue({.names = "IP:" + host}).write(dir / host);
    const std::vector<std::string> flags = {"--name=" + host,
                                            "--initial-cluster=" + cluster,
                                            "--listen-peer-urls=" + url_of(host),
                                            "--initial-advertise-peer-urls=" + url_of(host),
                                            "--peer-cert-file=" + own + ".crt",
                                            "--peer-key-file=" + own + ".key",
                                            "--peer-trusted-ca-file=" + trusted,
                                            "--peer-client-cert-auth",
                                            "--feature-gates=SetMemberLocalAddr=true"};
    members.push_back(std::make_unique<Server>(quorate(), ServerSetup{flags, "storage-memory"}));
    members.back()->launch();
  }
  for (const auto& member : members) ASSERT_TRUE(member->wait_ready(kWait)) << member->log();
  EXPECT_EQ(outcome(members[0]->endpoint(), "put a 1"), "0 OK\n");
}

TEST(Tls, VerifiesTheServerAndPresentsACertificate) {
  const TempDir dir;
  const Credential ca = Credential::authority("ca");
  const std::string trusted = ca.write(dir / "ca") + ".crt", own = ca.issue().write(dir / "own");
  const std::string endpoint = unused_endpoint(), url = "https://" + endpoint;
  Server server(quorate(), {{"--listen-client-urls=" + url, "--advertise-client-urls=" + url,
                             "--cert-file=" + own + ".crt", "--key-file=" + own + ".key",
                             "--trusted-ca-file=" + trusted},
                            ""});
  ASSERT_TRUE(server.start()) << server.log();
  const std::string identity = " --cert=" + own + ".crt --key=" + own + ".key";
  EXPECT_EQ(outcome(endpoint, "put a 1 --cacert=" + trusted + identity), "0 OK\n");
  EXPECT_EQ(outcome(url, "get a --insecure-skip-tls-verify" + identity), "0 a\n1\n");
  for (const std::string& lacking : {identity, " --cacert=" + trusted}) {
    const std::string refused = outcome(url, "get a --command-timeout=500ms" + lacking);
    EXPECT_PRED2(has, refused, "1 Error: ");
    EXPECT_PRED2(has, refused, url);
    EXPECT_EQ(split_lines(refused).size(), 1u) << refused;
  }
  EXPECT_PRED2(has, outcome(url, "get a --cacert=" + (dir / "absent")), "128 Error: cannot read");
}

}  // namespace
}  // namespace quorate::test
