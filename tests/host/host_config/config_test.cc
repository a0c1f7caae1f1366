// From flags, environment and YAML to a checked configuration.
#include "libs/settings/config.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <map>

#include "support/process.h"

namespace quorate::host {
namespace {

using test::TempDir;

FlagError read(const std::vector<std::string>& arguments, Config* config,
               const Environment& environment = {}) {
  Action action = Action::kRun;
  return read_config(arguments, environment, config, &action);
}

bool has_notice(const Config& config, const std::string& message, const std::string& value = "") {
  for (const Notice& notice : config.notices) {
    if (notice.message != message) continue;
    if (value.empty()) return true;
    for (const auto& field : notice.fields)
      if (field.second == value) return true;
  }
  return false;
}

TEST(Defaults, AreThoseOfEtcd) {
  Config config;
  ASSERT_TRUE(read({}, &config).ok());
  char* here = get_current_dir_name();
  EXPECT_EQ(config.node.data_directory, std::string(here) + "/default.etcd");
  std::free(here);
  EXPECT_EQ(config.node.name, "default");
  ASSERT_EQ(config.node.initial_cluster.size(), 1u);
  EXPECT_EQ(config.node.initial_cluster[0].first, "default");
  EXPECT_EQ(config.node.initial_cluster[0].second, std::vector<std::string>{"http://localhost:2380"});
  EXPECT_EQ(config.node.cluster_token, "etcd-cluster");
  EXPECT_EQ(config.node.max_request_bytes, 1572864u);
  EXPECT_EQ(config.node.snapshot_entries, 10000u);
  EXPECT_EQ(config.limits.max_receive_message, 1572864u + 512 * 1024);
  EXPECT_EQ(config.limits.keepalive_interval_ns, 7200'000'000'000u);
  EXPECT_EQ(config.node.client_urls, std::vector<std::string>{"http://localhost:2379"});
  EXPECT_FALSE(config.node.join_existing);
  EXPECT_FALSE(config.node.force_new_cluster);
  EXPECT_TRUE(config.node.strict_reconfig);
  EXPECT_EQ(config.node.max_learners, 1u);
  EXPECT_EQ(config.peer_silence_ns, 5'000'000'000u);
  EXPECT_TRUE(check_bootstrap(config).ok());
}

TEST(Flags, ReachTheNode) {
  Config config;
  FlagError error = read({"--name=a",
                          "--data-dir=/d/../e",
                          "--wal-dir=/w",
                          "--heartbeat-interval=10",
                          "--election-timeout=50",
                          "--quota-backend-bytes=-1",
                          "--max-txn-ops=7",
                          "--max-request-bytes=1000",
                          "--watch-progress-notify-interval=1s",
                          "--compaction-batch-limit=9",
                          "--compaction-sleep-interval=4ms",
                          "--unsafe-no-fsync",
                          "--pre-vote=false",
                          "--cache-bytes=65536",
                          "--auto-compaction-mode=revision",
                          "--auto-compaction-retention=1000",
                          "--initial-cluster-token=t",
                          "--initial-cluster-state=existing",
                          "--force-new-cluster",
                          "--strict-reconfig-check=false",
                          "--max-learners=3",
                          "--snapshot-bytes-per-second=1048576",
                          "--raft-read-timeout=7s",
                          "--initial-election-tick-advance=false",
                          "--initial-advertise-peer-urls=http://1.1.1.1:1,http://1.1.1.1:2",
                          "--max-concurrent-streams=5",
                          "--grpc-keepalive-min-time=1s",
                          "--grpc-keepalive-interval=0",
                          "--grpc-keepalive-timeout=6s",
                          "--socket-reuse-port",
                          "--listen-client-urls=http://127.0.0.1:0,unix:///s,unix://rel:1",
                          "--advertise-client-urls=http://h:1",
                          "--listen-peer-urls=http://[::1]:3"},
                         &config);
  ASSERT_TRUE(error.ok()) << error.message;
  const NodeOptions& node = config.node;
  EXPECT_EQ(node.name, "a");
  EXPECT_EQ(node.data_directory, "/e");
  EXPECT_EQ(node.wal_directory, "/w");
  EXPECT_EQ(node.heartbeat_ms, 10u);
  EXPECT_EQ(node.election_ms, 50u);
  EXPECT_EQ(node.quota_bytes, -1);
  EXPECT_EQ(node.max_txn_ops, 7u);
  EXPECT_EQ(node.max_request_bytes, 1000u);
  EXPECT_EQ(node.watch_progress_interval_ns, 1'000'000'000u);
  EXPECT_EQ(node.compaction_batch_limit, 9u);
  EXPECT_EQ(node.compaction_sleep_ns, 4'000'000u);
  EXPECT_TRUE(node.unsafe_no_fsync);
  EXPECT_FALSE(node.pre_vote);
  EXPECT_EQ(node.cache_bytes, 65536u);
  EXPECT_EQ(node.compaction_mode, CompactionMode::kRevision);
  EXPECT_EQ(node.compaction_retention, 1000);
  EXPECT_EQ(node.cluster_token, "t");
  EXPECT_TRUE(node.join_existing);
  EXPECT_TRUE(node.force_new_cluster);
  EXPECT_FALSE(node.strict_reconfig);
  EXPECT_EQ(node.max_learners, 3u);
  EXPECT_EQ(node.snapshot_bytes_per_second, 1048576u);
  EXPECT_FALSE(node.early_first_election);
  EXPECT_EQ(config.peer_silence_ns, 7'000'000'000u);
  EXPECT_EQ(node.peer_urls, (std::vector<std::string>{"http://1.1.1.1:1", "http://1.1.1.1:2"}));
  EXPECT_EQ(node.initial_cluster[0].second, node.peer_urls);
  EXPECT_EQ(node.client_urls, std::vector<std::string>{"http://h:1"});
  EXPECT_EQ(config.limits.max_concurrent_streams, 5u);
  EXPECT_EQ(config.limits.keepalive_min_time_ns, 1'000'000'000u);
  EXPECT_EQ(config.limits.keepalive_interval_ns, 0u);
  EXPECT_EQ(config.limits.keepalive_timeout_ns, 6'000'000'000u);
  EXPECT_TRUE(config.reuse_port);
  ASSERT_EQ(config.listen_client.size(), 3u);
  EXPECT_EQ(config.listen_client[0].address(), "127.0.0.1:0");
  EXPECT_EQ(config.listen_client[1].address(), "unix:/s");
  EXPECT_EQ(config.listen_client[2].address(), "unix:rel:1");
  EXPECT_EQ(config.listen_peer[0].address(), "[::1]:3");
}

TEST(Retention, Texts) {
  struct {
    CompactionMode mode;
    const char* text;
    int64_t value;
  } const kCases[] = {{CompactionMode::kPeriodic, "1h", 3'600'000'000'000},
                      {CompactionMode::kPeriodic, "30m", 1'800'000'000'000},
                      {CompactionMode::kPeriodic, "2", 7'200'000'000'000},
                      {CompactionMode::kPeriodic, "010", 36'000'000'000'000},
                      {CompactionMode::kPeriodic, "0", 0},
                      {CompactionMode::kPeriodic, "", 0},
                      {CompactionMode::kRevision, "1000", 1000}};
  for (const auto& c : kCases) {
    int64_t value = -1;
    EXPECT_TRUE(parse_retention(c.mode, c.text, &value).ok()) << c.text;
    EXPECT_EQ(value, c.value) << c.text;
  }
  int64_t value = 0;
  for (const char* wrong : {"1d", "-1h", "-1", "9999999999999"})
    EXPECT_FALSE(parse_retention(CompactionMode::kPeriodic, wrong, &value).ok()) << wrong;
  for (const char* wrong : {"1h", "-1", "x"})
    EXPECT_FALSE(parse_retention(CompactionMode::kRevision, wrong, &value).ok()) << wrong;
}

// A start script whose variable is not set says --listen-peer-urls "$URLS".
TEST(Flags, ACacheLargerThanTheMemoryIsWarnedOf) {
  const std::string message =
      "the cache can outgrow the memory of the machine or cgroup; lower --cache-bytes";
  Config usual, absurd;
  ASSERT_TRUE(read({"--cache-bytes=1048576"}, &usual).ok());
  EXPECT_FALSE(has_notice(usual, message));
  ASSERT_TRUE(read({"--cache-bytes=18446744073709551615"}, &absurd).ok());
  EXPECT_TRUE(has_notice(absurd, message, "18446744073709551615"));
}

TEST(Flags, AnEmptyListOfUrlsChangesNothing) {
  Config config;
  FlagError error =
      read({"--listen-peer-urls=", "--listen-client-urls=http://127.0.0.1:1",
            "--listen-client-urls=", "--advertise-client-urls=", "--initial-advertise-peer-urls="},
           &config);
  ASSERT_TRUE(error.ok()) << error.message;
  EXPECT_EQ(texts_of(config.listen_peer), std::vector<std::string>{"http://localhost:2380"});
  EXPECT_EQ(texts_of(config.listen_client), std::vector<std::string>{"http://127.0.0.1:1"});
  EXPECT_EQ(config.node.client_urls, std::vector<std::string>{"http://localhost:2379"});
  EXPECT_EQ(config.node.peer_urls, std::vector<std::string>{"http://localhost:2380"});
}

struct Wrong {
  std::vector<std::string> arguments;
  std::string message;
};

TEST(Rules, AreEnforced) {
  const Wrong kCases[] = {
      {{"--listen-client-urls=http://127.0.0.1:1"},
       "--advertise-client-urls is required when --listen-client-urls is set explicitly"},
      {{"--listen-peer-urls=http://example.org:1"},
       "--listen-peer-urls: expected IP in URL for binding (http://example.org:1); use an IP address of this "
       "machine, or 0.0.0.0 for all"},
      {{"--listen-peer-urls=http://127.0.0.1%25x:1"},
       "--listen-peer-urls: expected IP in URL for binding (http://127.0.0.1%25x:1); use an IP address of "
       "this "
       "machine, or 0.0.0.0 for all"},
      {{"--listen-peer-urls=http://:1"},
       "--listen-peer-urls: expected IP in URL for binding (http://:1); use an IP address of this machine, "
       "or 0.0.0.0 for all"},
      {{"--listen-client-urls="},
       "--advertise-client-urls is required when --listen-client-urls is set explicitly"},
      {{"--listen-peer-urls=http://127.0.0.1"},
       "--listen-peer-urls: URL address does not have the form \"host:port\": http://127.0.0.1"},
      {{"--listen-peer-urls=http://::1:5"},
       "--listen-peer-urls: URL address does not have the form \"host:port\": http://::1:5"},
      {{"--listen-peer-urls=http://127.0.0.1:1/"},
       "--listen-peer-urls: URL must not contain a path: http://127.0.0.1:1/"},
      {{"--listen-peer-urls=http://127.0.0.1:x"},
       "--listen-peer-urls: the port is not a number from 0 to 65535: http://127.0.0.1:x"},
      {{"--listen-peer-urls=http://127.0.0.1:70000"},
       "--listen-peer-urls: the port is not a number from 0 to 65535: http://127.0.0.1:70000"},
      {{"--listen-peer-urls=ftp://127.0.0.1:1"},
       "--listen-peer-urls: URL scheme must be http, https, unix, or unixs: ftp://127.0.0.1:1"},
      {{"--listen-peer-urls=http://127.0.0.1:1,http://localhost:1"},
       "--listen-peer-urls: http://localhost:1 overlaps with http://127.0.0.1:1; remove one, or use another "
       "port"},
      {{"--listen-client-urls=http://127.0.0.1:2380", "--advertise-client-urls=http://a:2380"},
       "--listen-client-urls: http://127.0.0.1:2380 overlaps with http://localhost:2380; remove one, or use "
       "another port"},
      {{"--listen-client-urls=http://127.0.0.1:1,http://[::]:1", "--advertise-client-urls=http://a:1"},
       "--listen-client-urls: http://[::]:1 overlaps with http://127.0.0.1:1; remove one, or use another "
       "port"},
      {{"--listen-peer-urls=unix:///s", "--listen-client-urls=unix:///s",
        "--advertise-client-urls=unix:///s"},
       "--listen-client-urls: unix:///s overlaps with unix:///s; remove one, or use another port"},
      {{"--listen-peer-urls=unix:/" + std::string(107, 'a')},
       "--listen-peer-urls: unix:/" + std::string(107, 'a') + ": the path is longer than 107 bytes"},
      {{"--listen-peer-urls=unix:"}, "--listen-peer-urls: URL does not name a socket: unix:"},
      {{"--advertise-client-urls=http://:1"}, "--advertise-client-urls: unexpected empty host (http://:1)"},
      {{"--election-timeout=400"},
       "--election-timeout[400ms] should be at least as 5 times as --heartbeat-interval[100ms]; raise the "
       "timeout to five heartbeats or more, or shorten the interval"},
      {{"--election-timeout=50001"},
       "--election-timeout[50001ms] is too long, and should be set less than 50000ms"},
      {{"--election-timeout=0"}, "--election-timeout must be >0 (set to 0ms)"},
      {{"--heartbeat-interval=0"}, "--heartbeat-interval must be >0 (set to 0ms)"},
      {{"--heartbeat-interval=18446744073709551615"},
       "--election-timeout[1000ms] should be at least as 5 times as "
       "--heartbeat-interval[18446744073709551615ms]; raise the timeout to five heartbeats or more, or "
       "shorten the interval"},
      {{"--max-request-bytes=0"},
       "--max-request-bytes: \"0\" would refuse every write; the default is 1572864"},
      {{"--snapshot-bytes-per-second=128"},
       "--snapshot-bytes-per-second: \"128\" is too low; use at least 65536, or 0 for no limit"},
      {{"--leader-priority=10"},
       "--leader-priority: \"10\" is out of range; use 0 to 9, and the highest for the preferred leader"},
      {{"--leader-priority=-1"},
       "--leader-priority: \"-1\" is out of range; use 0 to 9, and the highest for the preferred leader"},
      {{"--max-learners=-1"}, "--max-learners: \"-1\" is negative; use 0 to allow no learners"},
      {{"--name="}, "--name: is empty; give the member a name"},
      {{"--name=a=b"},
       "--name: \"a=b\" contains = or a comma, which --initial-cluster cannot hold; choose another name"},
      {{"--name=a,b"},
       "--name: \"a,b\" contains = or a comma, which --initial-cluster cannot hold; choose another name"},
      {{"--name=M\xfcller"}, "--name: \"M\xfcller\" is not UTF-8"},
      {{"--initial-advertise-peer-urls=http://\xfc:1"},
       "--initial-advertise-peer-urls: a URL must be UTF-8: \"http://\xfc:1\""},
      {{"--advertise-client-urls=http://\xfc:1"},
       "--advertise-client-urls: a URL must be UTF-8: \"http://\xfc:1\""},
      {{"--initial-cluster=\xfc=http://127.0.0.1:1"}, "--initial-cluster: \"\xfc\" is not UTF-8"},
      {{"--initial-cluster=a"}, "--initial-cluster: \"a\" is not of the form NAME=URL"},
      {{"--initial-cluster-state=old"}, "--initial-cluster-state: \"old\" is not one of new, existing"},
      {{"--auto-compaction-mode=x"}, "--auto-compaction-mode: \"x\" is not one of periodic, revision"},
      {{"--auto-compaction-retention=x"},
       "--auto-compaction-retention: \"x\" is neither a duration nor a number of hours"},
      {{"--auto-compaction-retention=1d"},
       "--auto-compaction-retention: \"1d\" is in days, which etcd's flags do not have; write hours, such as "
       "24h"},
      {{"--logger=capnslog"}, "--logger=capnslog is removed in v3.5"},
      {{"--log-level=loud"}, "--log-level: \"loud\" is not one of debug, info, warn, error, panic, fatal"},
      {{"--log-format=xml"}, "--log-format: \"xml\" is not one of json, console"},
      {{"--log-outputs=default,stdout"},
       "--log-outputs: multi logoutput for \"default\" is not supported yet; use stderr"},
      {{"--log-outputs="}, "--log-outputs: an output is empty; use stderr, stdout or a file path"},
      {{"--enable-log-rotation"},
       "--log-outputs: --enable-log-rotation needs exactly one file among --log-outputs"},
      {{"--tls-min-version=TLS9"}, "--tls-min-version: \"TLS9\" is not one of TLS1.2, TLS1.3"},
      {{"--tls-max-version=1.3"}, "--tls-max-version: \"1.3\" is not one of TLS1.2, TLS1.3"},
      {{"--cipher-suites=TLS_RSA_WITH_AES_128_CBC_SHA,foo"},
       "--cipher-suites: unexpected TLS cipher suite \"foo\""},
      {{"--v2-deprecation=never"},
       "--v2-deprecation: \"never\" is not one of not-yet, write-only, write-only-skip-check, "
       "write-only-drop-data, "
       "gone"},
      {{"--feature-gates=Foo=true"}, "--feature-gates: unrecognized feature gate: Foo"},
      {{"--feature-gates=CompactHashChek=true"},
       "--feature-gates: unrecognized feature gate: CompactHashChek; did you mean CompactHashCheck?"},
      {{"--feature-gates=LeaseCheckpoint"},
       "--feature-gates: \"LeaseCheckpoint\" is not of the form LeaseCheckpoint=true or "
       "LeaseCheckpoint=false"},
  };
  for (const Wrong& c : kCases) {
    Config config;
    FlagError error = read(c.arguments, &config);
    EXPECT_EQ(error.exit_code, 1) << c.arguments[0];
    EXPECT_EQ(error.message, c.message);
  }
}

TEST(FeatureGates, MayHaveBlanksBetweenThem) {
  for (const char* text :
       {"InitialCorruptCheck=true, CompactHashCheck=true", " InitialCorruptCheck = true ,", ",", " "}) {
    std::vector<Notice> notices;
    EXPECT_EQ(check_feature_gates(text, &notices).text(), std::string()) << text;
  }
}

// Each flag that is refused is refused by name, whatever it is set to but its default; each without effect
// warns.
TEST(Rules, VerdictsHold) {
  for (const FlagRow& row : kFlags) {
    if (row.verdict == Verdict::kHonoured || row.type == FlagType::kIgnored) continue;
    std::string other;
    switch (row.type) {
      case FlagType::kBool:
        other = *parse_bool(row.default_text) ? "false" : "true";
        break;
      case FlagType::kDuration:
        other = "123s";
        break;
      case FlagType::kUrls:
        other = "http://127.0.0.1:1";
        break;
      case FlagType::kUnsigned:
      case FlagType::kUnsigned32:
      case FlagType::kSigned:
        other = "17";
        break;
      default:
        other = "x";
        break;
    }
    std::string flag = "--" + std::string(row.name);
    Config config;
    FlagError error = read({flag + "=" + other}, &config);
    if (row.verdict == Verdict::kRefused) {
      EXPECT_EQ(error.message, flag + ": \"" + shown(row, other) + "\" is refused: " + row.why);
      Config same;
      EXPECT_TRUE(read({flag + "=" + row.default_text}, &same).ok()) << flag;
    } else {
      EXPECT_TRUE(has_notice(config, "flag is without effect", row.name)) << flag;
    }
  }
}

struct Bootstrap {
  std::vector<std::string> arguments;
  const char* message;  // empty: nothing is wrong
};

void expect_bootstraps(std::initializer_list<Bootstrap> cases) {
  for (const Bootstrap& c : cases) {
    Config config;
    FlagError error = read(c.arguments, &config);
    ASSERT_TRUE(error.ok()) << error.message;
    EXPECT_STREQ(check_bootstrap(config).text(), c.message);
  }
}

TEST(Bootstrap, OfANewCluster) {
  const std::string three = "--initial-cluster=a=http://1.1.1.1:1,b=http://1.1.1.2:1,c=http://1.1.1.3:1";
  expect_bootstraps({
      {{"--name=a"}, ""},
      {{"--name=a", "--initial-cluster=a=http://127.0.0.1:2380"}, ""},  // localhost
      {{"--name=b", three, "--initial-advertise-peer-urls=http://1.1.1.2:1"}, ""},
      {{"--name=a", "--initial-cluster=b=http://localhost:2380"},
       "--initial-cluster: couldn't find local name \"a\" in the initial cluster configuration; set --name "
       "to one of the names there"},
      {{"--name=a", "--initial-cluster=a=http://localhost:2381"},
       "--initial-cluster has a=http://localhost:2381 but missing from "
       "--initial-advertise-peer-urls=http://localhost:2380; give this member the same peer URLs in both "
       "flags"},
      {{"--name=a", "--initial-cluster=a=http://1.1.1.1:1",
        "--initial-advertise-peer-urls=http://1.1.1.1:1,http://1.1.1.1:2"},
       "--initial-advertise-peer-urls has http://1.1.1.1:2 but missing from "
       "--initial-cluster=a=http://1.1.1.1:1; give this member the same peer URLs in both flags"},
      {{"--name=a", "--initial-cluster=a=http://localhost:2380,b=http://localhost:2380"},
       "--initial-cluster: initial cluster a=http://localhost:2380,b=http://localhost:2380 has duplicate "
       "url; give each member its own peer URL"},
      {{"--name=a", "--initial-cluster=a=http://localhost:2380,b=https://1.1.1.1:2380"}, ""},
      {{"--name=a", "--initial-advertise-peer-urls=http://1.1.1.1:1,http://1.1.1.1:2",
        "--initial-cluster=a=http://1.1.1.1:2,a=http://1.1.1.1:1"},
       ""},
  });
}

TEST(Bootstrap, OfOneThatJoins) {
  const std::string existing = "--initial-cluster-state=existing";
  expect_bootstraps({
      {{"--name=a", existing, "--initial-cluster=a=http://localhost:2380,b=http://localhost:2382"}, ""},
      // Others may reach it in another way than the cluster was told.
      {{"--name=a", existing, "--initial-cluster=a=http://1.1.1.1:1,b=http://1.1.1.2:1"}, ""},
      {{"--name=c", existing, "--initial-cluster=a=http://1.1.1.1:1,b=http://1.1.1.2:1"},
       "--initial-cluster: couldn't find local name \"c\" in the initial cluster configuration; set --name "
       "to one of the names there"},
      {{"--name=a", existing},
       "--initial-cluster: lists only this member; with --initial-cluster-state=existing it must also list "
       "the running members, as `member add` prints them. If there are none, use --restore-from"},
  });
}

// Whatever this member calls itself, its id is computed from what all members were given.
TEST(Bootstrap, TheClustersWordsForAMembersUrlsCount) {
  Config config;
  ASSERT_TRUE(read({"--name=a", "--initial-advertise-peer-urls=http://localhost:1",
                    "--initial-cluster=a=http://127.0.0.1:1,b=http://127.0.0.1:2"},
                   &config)
                  .ok());
  EXPECT_TRUE(check_bootstrap(config).ok());
  EXPECT_EQ(config.node.peer_urls, std::vector<std::string>{"http://127.0.0.1:1"});
}

TEST(Bootstrap, LittlePatienceWithMembersIsRaised) {
  Config config;
  ASSERT_TRUE(read({"--raft-read-timeout=1s"}, &config).ok());
  EXPECT_EQ(config.peer_silence_ns, 5'000'000'000u);
  EXPECT_TRUE(has_notice(config, "raft-read-timeout increased to minimum value: 5s"));
}

TEST(Config, ProgressIsToldAsEtcdTellsIt) {
  Config config;
  ASSERT_TRUE(read({"--watch-progress-notify-interval=0"}, &config).ok());
  EXPECT_EQ(config.node.watch_progress_interval_ns, 600'000'000'000u);
  ASSERT_TRUE(read({"--watch-progress-notify-interval=99ms"}, &config).ok());
  EXPECT_EQ(config.node.watch_progress_interval_ns, 100'000'000u);
  EXPECT_TRUE(has_notice(config, "watch-progress-notify-interval increased to minimum value: 100ms"));
}

TEST(Config, PingsAreNoFlood) {
  struct {
    const char *interval, *timeout;
    uint64_t pings_every;
  } const kCases[] = {
      {"1ns", "1s", 1'000'000'000}, {"0", "1s", 0}, {"5s", "0", 0}, {"5s", "1ns", 5'000'000'000}};
  for (const auto& c : kCases) {
    Config config;
    const FlagError error = read({std::string("--grpc-keepalive-interval=") + c.interval,
                                  std::string("--grpc-keepalive-timeout=") + c.timeout},
                                 &config);
    ASSERT_TRUE(error.ok()) << error.message;
    EXPECT_EQ(config.limits.keepalive_interval_ns, c.pings_every) << c.interval << ", " << c.timeout;
  }
}

TEST(Config, TheLogMayNotLieAmongTheFilesOfTheDataDirectory) {
  for (const char* wal : {"/d/member", "/d/member/", "/d/x/../member/snap"}) {
    Config config;
    const std::string error = read({"--data-dir=/d/", std::string("--wal-dir=") + wal}, &config).message;
    EXPECT_EQ(error.rfind("--wal-dir: /d/member", 0), 0u) << error;
  }
  for (const char* wal : {"/d/member/wal", "/d/members", "/d", "/w/"}) {
    Config config;
    const FlagError error = read({"--data-dir=/d/", std::string("--wal-dir=") + wal}, &config);
    EXPECT_TRUE(error.ok()) << error.message;
  }
}

// ---- YAML

TEST(Yaml, SetsEveryKey) {
  for (size_t i = 0; i < kFlags.size(); ++i) {
    std::string key = yaml_key(kFlags[i]);
    if (key.empty()) continue;
    std::string value = kFlags[i].type == FlagType::kBool       ? "true"
                        : kFlags[i].type == FlagType::kDuration ? "5000000000"
                        : kFlags[i].type == FlagType::kList     ? "[a, b]"
                                                                : "7";
    std::string text;
    int depth = 0;
    for (const std::string& part : split(key, '.')) text += (depth++ == 0 ? "" : " {") + part + ":";
    text += " " + value + std::string(static_cast<size_t>(depth - 1), '}') + "\n";
    FlagValues values;
    std::vector<Notice> notices;
    plugin::Status status = apply_yaml(text, "f.yaml", &values, &notices);
    ASSERT_TRUE(status.ok()) << status.text() << "\n" << text;
    std::string expected = kFlags[i].type == FlagType::kDuration ? "5000000000ns"
                           : value == "[a, b]"                   ? "a,b"
                                                                 : value;
    EXPECT_EQ(values.at(i).text, expected) << text;
    EXPECT_EQ(values.at(i).where, "f.yaml:1");
  }
}

TEST(Yaml, Errors) {
  struct {
    const char* text;
    const char* message;
  } const kCases[] = {
      {"# x\n\ncert-file: b\n",
       "f.yaml:3: cert-file: looks like a security setting, but there is no such key; did you mean "
       "client-transport-security.cert-file?"},
      {"peer-transport-security:\n  cert-fil: b\n",
       "f.yaml:2: peer-transport-security.cert-fil: looks like a security setting, but there is no such key; "
       "did you mean peer-transport-security.cert-file?"},
      {"peer-transport-security: 7\n", "f.yaml:1: peer-transport-security: is not a map"},
      {"max-txn-ops: many\n", "f.yaml:1: max-txn-ops: \"many\" is not a number from 0 to 2^64-1"},
      {"pre-vote: maybe\n", "f.yaml:1: pre-vote: \"maybe\" is not true or false"},
      {"corrupt-check-time: 5d\n",
       "f.yaml:1: corrupt-check-time: \"5d\" is not a duration such as 1h30m or 300ms"},
      {"name: [a]\n", "f.yaml:1: name: is not a single value"},
      {"log-outputs: {a: b}\n", "f.yaml:1: log-outputs: is not a list"},
      {"log-outputs:\n- a\n- [b]\n", "f.yaml:3: log-outputs: is not a list of words"},
      {"- a\n", "f.yaml:1: is not a map of keys to values"},
      {"[a]: b\n", "f.yaml:1: a key is not a word"},
      {"name: \"a\nmax-txn-ops: 5\n\n", "f.yaml:2: is not YAML: illegal EOF in scalar"},
      {"# c\n,name: a\n", "f.yaml:2: is not YAML: a value cannot begin with this character"},
      {"name: a\n---\nauto-tls: b\n",
       "f.yaml:3: is not YAML: a security setting follows the end of the document; remove the ---"},
      {"---\nname: a\n---\n", ""},
      {"wal-dir: 'a\n", "f.yaml:1: is not YAML: illegal EOF in scalar"},
  };
  std::vector<Notice> notices;
  for (const auto& c : kCases) {
    FlagValues values;
    EXPECT_STREQ(apply_yaml(c.text, "f.yaml", &values, &notices).text(), c.message);
  }
  FlagValues values;
  std::string broken = apply_yaml("name: \"a\nb: [", "f.yaml", &values, &notices).text();
  EXPECT_EQ(broken.rfind("f.yaml:", 0), 0u) << broken;
  EXPECT_NE(broken.find("is not YAML"), std::string::npos) << broken;
  std::string deep(100'000, '[');
  EXPECT_FALSE(apply_yaml(deep, "f.yaml", &values, &notices).ok());
}

TEST(Yaml, JsonAndNothingAreYaml) {
  FlagValues values;
  std::vector<Notice> notices;
  EXPECT_TRUE(
      apply_yaml("{\"name\": \"a\", \"log-outputs\": [\"stderr\"], \"pre-vote\": false, \"wal-dir\": null}",
                 "f", &values, &notices)
          .ok());
  EXPECT_EQ(values.text("name"), "a");
  EXPECT_EQ(values.text("pre-vote"), "false");
  EXPECT_FALSE(values.get("wal-dir").given());
  EXPECT_TRUE(apply_yaml("", "f", &values, &notices).ok());
  EXPECT_TRUE(apply_yaml("# nothing\n", "f", &values, &notices).ok());
  EXPECT_TRUE(apply_yaml("peer-transport-security:\n", "f", &values, &notices).ok());
}

// etcd takes all of these: numbers come from templates, too, which know floating point only.
TEST(Yaml, NumbersAreWrittenInManyWays) {
  struct {
    const char* text;
    const char* value;  // nullptr: refused
  } const kCases[] = {
      {"8589934592", "8589934592"},
      {"8.589934592e+09", "8589934592"},
      {"8e9", "8000000000"},
      {"8_589_934_592", "8589934592"},
      {"1000.0", "1000"},
      {"-1", "-1"},
      {"-1e0", "-1"},
      {"0x10", "0x10"},
      {"1.5", nullptr},
      {"1e30", nullptr},
      {".inf", nullptr},
      {"8GB", "8000000000"},
      {"_", nullptr},
      {"''", nullptr},
  };
  for (const auto& c : kCases) {
    FlagValues values;
    std::vector<Notice> notices;
    const std::string file = std::string("quota-backend-bytes: ") + c.text + "\n";
    EXPECT_EQ(apply_yaml(file, "f", &values, &notices).ok(), c.value != nullptr) << c.text;
    if (c.value == nullptr) continue;
    EXPECT_EQ(values.text("quota-backend-bytes"), c.value);
  }
  FlagValues values;
  std::vector<Notice> notices;
  EXPECT_TRUE(apply_yaml("warning-apply-duration: 1e+09\n", "f", &values, &notices).ok());
  EXPECT_EQ(values.signed_number("warning-apply-duration"), 1'000'000'000);
}

TEST(Yaml, EmptyTextsAreNoValuesWhereEtcdSaysSo) {
  for (const char* key : {"listen-client-urls", "initial-advertise-peer-urls", "initial-cluster-state",
                          "metrics", "auth-token", "v2-deprecation"}) {
    FlagValues values;
    std::vector<Notice> notices;
    EXPECT_TRUE(apply_yaml(std::string(key) + ": \"\"\n", "f", &values, &notices).ok());
    EXPECT_FALSE(values.get(key).given()) << key;
  }
  FlagValues values;
  std::vector<Notice> notices;
  EXPECT_TRUE(apply_yaml("name: ''\n", "f", &values, &notices).ok());
  EXPECT_TRUE(values.get("name").given());
}

// The keys, and the values that matter, of the sample file that comes with etcd 3.7.1: some of them are older
// than that release, and etcd itself ignores them.
constexpr char kSample[] = R"(
name: 'default'
data-dir:
snapshot-count: 10000
cors:
discovery:
discovery-fallback: 'proxy'
discovery-proxy:
discovery-srv:
initial-cluster:
enable-pprof: true
proxy: 'off'
proxy-failure-wait: 5000
proxy-refresh-interval: 30000
proxy-dial-timeout: 1000
proxy-write-timeout: 5000
proxy-read-timeout: 0
client-transport-security:
  cert-file:
  client-cert-auth: false
peer-transport-security:
  allowed-cn:
  allowed-hostname:
self-signed-cert-validity: 1
log-outputs: [stderr]
force-new-cluster: false
auto-compaction-retention: "1"
cipher-suites: [
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
]
tls-min-version: 'TLS1.2'
tls-max-version: 'TLS1.3'
)";

TEST(Yaml, TheSampleOfEtcdIsTaken) {
  TempDir folder;
  Config config;
  const FlagError error = read({"--config-file", folder.write("etcd.conf.yml", kSample)}, &config);
  EXPECT_TRUE(error.ok()) << error.message;
  EXPECT_EQ(std::count_if(config.notices.begin(), config.notices.end(),
                          [](const Notice& n) { return n.message == "key is without effect"; }),
            9);
}

constexpr char kLoaded[] =
    "loaded server configuration, other configuration command line flags and environment variables will be "
    "ignored if provided";

TEST(Yaml, ReplacesFlagsAndEnvironment) {
  TempDir folder;
  std::string file = folder.write("etcd.yaml", "name: from-file\nlisten-client-urls: http://127.0.0.1:9\n");
  for (bool by_environment : {false, true}) {
    std::vector<std::string> arguments = {"--name=from-flag", "--check-config", "--plugins=p.toml"};
    Environment environment = {{"ETCD_DATA_DIR", "/from-environment"}, {"ETCD_NAME", "x"}};
    if (by_environment)
      environment.emplace_back("ETCD_CONFIG_FILE", file);
    else
      arguments.push_back("--config-file=" + file);
    Config config;
    FlagError error = read(arguments, &config, environment);
    ASSERT_TRUE(error.ok()) << error.message;  // also: advertise-client-urls keeps its default here
    EXPECT_EQ(config.node.name, "from-file");
    EXPECT_NE(config.node.data_directory, "/from-environment");
    EXPECT_TRUE(config.check_only);
    EXPECT_EQ(config.plugins_file, "p.toml");
    EXPECT_TRUE(has_notice(config, kLoaded, file));
    std::string text = describe(config);
    std::string from = by_environment ? "ETCD_CONFIG_FILE" : "--config-file";
    for (const std::string& line :
         {"config-file: \"" + file + "\"  # " + from, std::string("check-config: \"true\"  # --check-config"),
          std::string("plugins: \"p.toml\"  # --plugins"), "name: \"from-file\"  # " + file + ":1"})
      EXPECT_NE(("\n" + text).find("\n" + line + "\n"), std::string::npos) << line << "\n" << text;
  }
  Config by_variables;
  const Environment service = {{"ETCD_CONFIG_FILE", file}, {"QUORATE_PLUGINS", "q.toml"}};
  EXPECT_TRUE(read({}, &by_variables, service).ok());
  EXPECT_EQ(by_variables.plugins_file, "q.toml");
  Config by_both;
  EXPECT_TRUE(read({"--plugins=p.toml"}, &by_both, service).ok());
  EXPECT_EQ(by_both.plugins_file, "p.toml");
  Config config;
  EXPECT_EQ(read({"--config-file=/no/such.yaml"}, &config).message,
            "--config-file: /no/such.yaml: No such file or directory");
  EXPECT_FALSE(has_notice(config, kLoaded));
  std::string refused = folder.write("tls.yaml", "name: a\n\ntls-min-version: TLS9\n");
  EXPECT_EQ(read({"--config-file=" + refused}, &config).message,
            "--tls-min-version (" + refused + ":3): \"TLS9\" is not one of TLS1.2, TLS1.3");
}

TEST(Rotation, Json) {
  LogRotation rotation;
  ASSERT_TRUE(
      parse_rotation(R"({"maxsize": 2, "maxage": 3, "maxbackups": 4, "localtime": true, "compress": false})",
                     &rotation)
          .ok());
  EXPECT_EQ(rotation.max_bytes, 2u << 20);
  EXPECT_EQ(rotation.max_age_days, 3u);
  EXPECT_EQ(rotation.max_backups, 4u);
  EXPECT_TRUE(rotation.local_time);
  for (const char* wrong :
       {"", "[]", "{\"maxsize\": \"x\"}", "{\"maxsize\": [1]}", "{", "{\"localtime\": 5}"})
    EXPECT_FALSE(parse_rotation(wrong, &rotation).ok()) << wrong;
}

TEST(Describe, NamesSourcesOfValues) {
  Config config;
  ASSERT_TRUE(read({"--name=a\"b"}, &config, {{"ETCD_MAX_WALS", "7"}}).ok());
  std::string text = describe(config);
  EXPECT_NE(text.find("name: \"a\\\"b\"  # --name\n"), std::string::npos) << text;
  EXPECT_NE(text.find("max-wals: \"7\"  # ETCD_MAX_WALS, without effect: "), std::string::npos) << text;
  EXPECT_NE(text.find("election-timeout: \"1000\"  # default\n"), std::string::npos) << text;
  EXPECT_NE(text.find("max-snapshots: \"5\"  # default, without effect: "), std::string::npos) << text;
}

// The value of each flag that `text` of describe() shows.
std::map<std::string, std::string> described(const std::string& text) {
  std::map<std::string, std::string> values;
  for (const std::string& line : split(text, '\n')) {
    size_t begin = line.find(": \"");
    size_t end = line.find("\"  # ");
    if (begin == std::string::npos || end == std::string::npos) continue;
    std::string& value = values[line.substr(0, begin)];
    for (size_t i = begin + 3; i < end; ++i) {
      if (line[i] == '\\') ++i;
      value += line[i];
    }
  }
  return values;
}

TEST(Describe, ShowsWhatTakesEffect) {
  char* current = get_current_dir_name();
  const std::string here = current;
  std::free(current);
  Config config;
  ASSERT_TRUE(read({"--name=n1"}, &config).ok());
  std::map<std::string, std::string> values = described(describe(config));
  EXPECT_EQ(values["data-dir"], here + "/n1.etcd");
  EXPECT_EQ(values["wal-dir"], here + "/n1.etcd/member/wal");
  EXPECT_EQ(values["initial-cluster"], "n1=http://localhost:2380");
  EXPECT_EQ(values["advertise-client-urls"], "http://localhost:2379");
  EXPECT_EQ(values["quota-backend-bytes"], "2147483648");
  EXPECT_EQ(values["snapshot-count"], "10000");
  EXPECT_EQ(values["log-outputs"], "stderr");
  EXPECT_EQ(values["log-format"], "json");

  Config other;
  FlagError error =
      read({"--name=n1", "--data-dir=d/../e", "--wal-dir=w",
            "--initial-advertise-peer-urls=http://2.2.2.2:2,http://1.1.1.1:1", "--quota-backend-bytes=-7",
            "--max-txn-ops=0x10", "--compaction-batch-limit=0", "--auto-compaction-retention=2",
            "--pre-vote=F", "--log-format=", "--log-outputs=stdout,/dev/null", "--snapshot-count=0"},
           &other);
  ASSERT_TRUE(error.ok()) << error.message;
  values = described(describe(other));
  EXPECT_EQ(values["data-dir"], here + "/e");
  EXPECT_EQ(values["wal-dir"], here + "/w");
  EXPECT_EQ(values["initial-advertise-peer-urls"], "http://1.1.1.1:1,http://2.2.2.2:2");
  EXPECT_EQ(values["initial-cluster"], "n1=http://1.1.1.1:1,n1=http://2.2.2.2:2");
  EXPECT_EQ(values["quota-backend-bytes"], "-7");
  EXPECT_EQ(values["max-txn-ops"], "16");
  EXPECT_EQ(values["compaction-batch-limit"], "1000");
  EXPECT_EQ(values["auto-compaction-retention"], "2h");
  EXPECT_EQ(values["pre-vote"], "false");
  EXPECT_EQ(values["log-format"], "json");
  EXPECT_EQ(values["log-outputs"], "/dev/null");
  EXPECT_EQ(values["snapshot-count"], "10000");
}

// What it shows may be given as flags, and then means the same.
TEST(Describe, SaysTheSameWhenItIsGivenAsFlags) {
  const std::vector<std::string> kCases[] = {
      {},
      {"--name=x", "--auto-compaction-retention=3", "--log-outputs=stdout,stderr"},
      {"--auto-compaction-mode=revision", "--auto-compaction-retention=010", "--quota-backend-bytes=-1"},
  };
  for (const std::vector<std::string>& arguments : kCases) {
    Config config;
    ASSERT_TRUE(read(arguments, &config).ok());
    const std::map<std::string, std::string> values = described(describe(config));
    std::vector<std::string> flags;
    for (const FlagRow& row : kFlags) {
      if (row.type == FlagType::kIgnored) continue;
      ASSERT_EQ(values.count(row.name), 1u) << row.name;
      flags.push_back("--" + std::string(row.name) + "=" + values.at(row.name));
    }
    Config again;
    FlagError error = read(flags, &again);
    ASSERT_TRUE(error.ok()) << error.message;
    EXPECT_EQ(described(describe(again)), values);
    EXPECT_EQ(again.node.compaction_retention, config.node.compaction_retention);
    EXPECT_EQ(again.node.initial_cluster, config.node.initial_cluster);
    EXPECT_EQ(again.node.snapshot_entries, config.node.snapshot_entries);
    EXPECT_EQ(again.node.compaction_batch_limit, config.node.compaction_batch_limit);
  }
}

}  // namespace
}  // namespace quorate::host
