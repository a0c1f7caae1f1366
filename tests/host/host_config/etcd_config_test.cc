// A configuration that etcd 3.7.1 starts with also starts Quorate, and a mistake is named with its cure.
#include <gtest/gtest.h>

#include "libs/settings/config.h"
#include "libs/settings/plugin_settings.h"
#include "libs/settings/plugins_toml.h"
#include "libs/settings/system_info.h"
#include "support/process.h"

namespace quorate::host {
namespace {

using test::TempDir;

struct Outcome {
  Config config;
  std::string error;
  std::string warnings;  // one line each: message key=value ...
};

Outcome from_flags(const std::vector<std::string>& arguments, uint64_t memory_bytes = uint64_t{8} << 30) {
  Outcome out;
  out.config.memory_bytes = memory_bytes;
  out.config.default_host = "192.0.2.7";
  Action action = Action::kRun;
  out.error = read_config(arguments, {}, &out.config, &action).message;
  for (const Notice& notice : out.config.notices) {
    if (notice.level != Notice::Level::kWarn || notice.message.starts_with("'data-dir'")) continue;
    out.warnings += notice.message;
    for (const auto& [key, value] : notice.fields)
      out.warnings.append(" ").append(key).append("=").append(value);
    out.warnings += "\n";
  }
  return out;
}

Outcome from_yaml(const std::string& text) {
  const TempDir folder;
  return from_flags({"--config-file=" + folder.write("f.yaml", text)});
}

testing::AssertionResult has(const std::string& text, const std::string& part) {
  if (text.find(part) != std::string::npos) return testing::AssertionSuccess();
  return testing::AssertionFailure() << "\"" << part << "\" is not in: " << text;
}

TEST(EtcdYaml, LineEndsAndAByteOrderMarkDoNotMatter) {
  for (const char* text : {"# my member\rname: node1\rdata-dir: real\r",
                           "\xef\xbb\xbf# my member\r\nname: node1\r\ndata-dir: real\r\n"}) {
    const Outcome r = from_yaml(text);
    EXPECT_EQ(r.error + r.warnings, "");
    EXPECT_EQ(r.config.node.name, "node1");
    EXPECT_EQ(r.config.values.text("data-dir"), "real");
  }
}

TEST(EtcdYaml, AnUnknownKeyIsAWarningThatNamesIt) {
  const std::pair<const char*, const char*> cases[] = {
      {"experimental-initial-corrupt-check: true\n", "key=experimental-initial-corrupt-check"},
      {"experimental-initial-corrupt-check: true\n", "use feature-gates: InitialCorruptCheck=true"},
      {"experimental-corrupt-check-time: 5\n", "did you mean corrupt-check-time?"},
      {"debug: false\nlog-package-levels:\nlog-output: default\n", "key=debug"},
      {"debug: false\nlog-package-levels:\nlog-output: default\n", "key=log-package-levels"},
      {"debug: false\nlog-package-levels:\nlog-output: default\n", "use log-outputs"},
      {"client-transport-security:\n  ca-file:\n", "key=client-transport-security.ca-file"},
      {"client-cert-auth: false\n", "key=client-cert-auth"},
      {"nmae: b\n", "did you mean name?"},
      {"plugins: b\n", "--plugins is a flag only"},
      {"proxy: readonly\n", "the v2 proxy was removed"},
      {"discovery: http://a/b\n", "use initial-cluster"},
      {"---\nfoo: b\n", "only the first YAML document is read"},
  };
  for (const auto& [text, warning] : cases) {
    const Outcome r = from_yaml(std::string("name: node1\n") + text);
    EXPECT_EQ(r.error, "");
    EXPECT_EQ(r.config.node.name, "node1");
    EXPECT_TRUE(has(r.warnings, warning));
  }
}

TEST(EtcdYaml, AnUnknownSecuritySettingWithAValueIsFatal) {
  for (const char* text : {"ca-file: x", "client-transport-security:\n  ca-file: x", "client-cert-auth: true",
                           "Key-File: k", "peer-auto-tls: yes", "crl-file: x", "trusted_ca_file: x",
                           "client-transport-securty:\n  cert-file: x", "peer-cert-allowed-cn: [a]"})
    EXPECT_TRUE(has(from_yaml(text).error, "looks like a security setting")) << text;
}

TEST(EtcdYaml, TheLastOfRepeatedKeysWinsAndCaseIsIgnored) {
  const Outcome twice = from_yaml("name: node1\nsnapshot-count: 500\nsnapshot-count: 900\n");
  EXPECT_EQ(twice.error, "");
  EXPECT_EQ(twice.config.node.snapshot_entries, 900u);
  EXPECT_TRUE(has(twice.warnings, "key is repeated; this occurrence is ignored key=snapshot-count"));
  const Outcome capital = from_yaml("Name: node1\nSocket-Options:\n  Reuse-Port: true\n");
  EXPECT_EQ(capital.error + capital.warnings, "");
  EXPECT_EQ(capital.config.node.name, "node1");
  EXPECT_TRUE(capital.config.reuse_port);
  // As etcd 3.7.1 responded.
  EXPECT_EQ(from_yaml("name: a\nName: b\n").config.node.name, "a");
  EXPECT_EQ(from_yaml("name: a\n<<: {name: b}\n").config.node.name, "b");
}

TEST(EtcdYaml, MergeKeysAreRead) {
  const Outcome r = from_yaml(
      "a: &a {name: a, max-txn-ops: 1}\ntls-and-more: &b {name: b, max-txn-ops: 2, snapshot-count: 3}\n"
      "<<: [*a, *b]\nmax-txn-ops: 4\n");
  EXPECT_EQ(r.error + r.warnings, "");
  EXPECT_EQ(r.config.node.name, "a");
  EXPECT_EQ(r.config.node.snapshot_entries, 3u);
  EXPECT_EQ(r.config.node.max_txn_ops, 4u);
  EXPECT_TRUE(has(from_yaml("<<: &a {<<: *a}\n").error, "too many keys or nested merge keys"));
  EXPECT_TRUE(has(from_yaml("<<: 1\n").error, "takes a map"));
}

TEST(EtcdYaml, ADurationIsATextOrNanoseconds) {
  const Outcome text = from_yaml("name: node1\nwatch-progress-notify-interval: 5s\n");
  EXPECT_EQ(text.error + text.warnings, "");
  EXPECT_EQ(text.config.node.watch_progress_interval_ns, 5'000'000'000u);
  const Outcome number = from_yaml("name: node1\ngrpc-keepalive-timeout: 20\n");
  EXPECT_EQ(number.error, "");
  EXPECT_EQ(number.config.limits.keepalive_timeout_ns, 20u);
  EXPECT_TRUE(has(number.warnings, "means nanoseconds"));
}

TEST(EtcdYaml, SpacesAroundListItemsAreTrimmed) {
  const Outcome r = from_yaml(
      "name: node2\ninitial-advertise-peer-urls: http://127.0.0.2:2380\nlisten-peer-urls: "
      "http://127.0.0.2:2380\n"
      "initial-cluster: node1=http://127.0.0.1:2380, node2=http://127.0.0.2:2380\nlog-outputs: stderr, "
      "stdout\n");
  EXPECT_EQ(r.error, "");
  EXPECT_STREQ(check_bootstrap(r.config).text(), "");
  EXPECT_EQ(r.config.log.outputs, (std::vector<std::string>{"stderr", "stdout"}));
}

TEST(EtcdYaml, MistakesAreNamed) {
  EXPECT_TRUE(has(from_yaml("name: node1\nquota-backend-bytes: 8G\n").error,
                  "is not a size such as 8589934592, 8GiB"));
  EXPECT_TRUE(has(from_yaml("name: node1\nclient-transport-security:\n\tauto-tls: false\n").error,
                  "f.yaml:3: is indented with a tab"));
  EXPECT_TRUE(
      has(from_yaml("ETCD_NAME=\"node1\"\nETCD_DATA_DIR=\"d\"\n").error, "these are environment variables"));
  EXPECT_EQ(from_yaml("{\n\t\"name\": \"node1\"\n}\n").config.node.name, "node1") << "JSON may have tabs";
}

TEST(PluginsToml, AnUnquotedNameIsNamedAndLineEndsDoNotMatter) {
  PluginsConfig config;
  EXPECT_TRUE(has(parse_plugins("[storage]\nplugin = storage-leveldb\n", "f", &config).text(),
                  "the value needs quotes: plugin = \"storage-leveldb\""));
  EXPECT_STREQ(
      parse_plugins("\xef\xbb\xbf# x\r[storage]\r\nplugin = 'storage-leveldb'\r", "f", &config).text(), "");
  EXPECT_EQ(config.storage.request.name, "leveldb");
}

TEST(EtcdFlags, UnusualValuesAreAcceptedWithAWarning) {
  const std::pair<const char*, const char*> cases[] = {
      {"--max-request-bytes=33554432", "exceeded recommended request limit"},
      {"--max-request-bytes=16383", "the request limit is in bytes"},
      {"--max-request-bytes=10737418240", "used=134217728"},
      {"--max-txn-ops=0", "refuses every transaction"},
      {"--max-txn-ops=4294967296", "used=4294967295"},
      {"--max-learners=4294967296", "used=4294967295"},
      {"--compaction-batch-limit=-1", "used=1000"},
      {"--grpc-keepalive-timeout=-1s", "used=0"},
      {"--auto-compaction-retention=-1h", "history is not compacted"},
      {"--metrics=all", "flag=metrics"},
      {"--backend-bbolt-freelist-type=hashmap", "flag=backend-bbolt-freelist-type"},
      {"--feature-gates=LeaseCheckpointPersist=true", "why=it needs LeaseCheckpoint=true"},
      {"--feature-gates=AllAlpha=true", "gate=AllAlpha=true"},
      {"--feature-gates=AllBeta=false", "gate=AllBeta=false"},
      {"--feature-gates=StopGRPCServiceOnDefrag=true", "why=defragmentation does not change"},
      {"--feature-gates=SetMemberLocalAddr=true", "why=no URL of --initial-advertise-peer-urls has an IP"},
      {"--initial-cluster-token=a\r", "with Unix line ends flag=initial-cluster-token"},
      {"--discovery-dial-timeout=9s", "flag=discovery-dial-timeout"},
      {"--test.coverprofile=x", "no longer supported"},
  };
  for (const auto& [flag, warning] : cases) {
    const Outcome r = from_flags({flag});
    EXPECT_EQ(r.error, "") << flag;
    EXPECT_TRUE(has(r.warnings, warning));
  }
  EXPECT_EQ(from_flags({"--max-request-bytes=33554432"}).config.node.max_request_bytes, 33554432u);
  EXPECT_TRUE(has(from_flags({"--heartbeat-interval=1", "--election-timeout=49"}).warnings, "milliseconds"));
  const Outcome revisions = from_flags({"--auto-compaction-mode=revision", "--auto-compaction-retention=1h"});
  EXPECT_EQ(revisions.error, "");
  EXPECT_TRUE(has(revisions.warnings, "is not a number of revisions"));
}

TEST(EtcdFlags, ClientUrlsThatDifferOnlyInTheirSchemeShareASocket) {
  const auto sockets = [](const std::string& flag, const std::string& urls) {
    const Outcome r = from_flags({flag + "=" + urls, "--advertise-client-urls=http://a:1"});
    std::string text = r.error;
    const Config& c = r.config;
    for (const Url& url :
         one_per_socket(c.listen_client_http.empty() ? c.listen_client : c.listen_client_http))
      text += url.scheme + (url.also_plaintext ? "+plaintext " : " ");
    return text;
  };
  for (const std::string flag : {"--listen-client-urls", "--listen-client-http-urls"}) {
    EXPECT_EQ(sockets(flag, "https://127.0.0.1:1,http://127.0.0.1:1"), "https+plaintext ");
    EXPECT_EQ(sockets(flag, "HTTPS://[::]:1,http://[::]:1,https://[::]:1"), "https+plaintext ");
    EXPECT_EQ(sockets(flag, "unix:///s,unixs:///s,unix:///t,unix:/t"), "unixs+plaintext unix ");
    EXPECT_EQ(sockets(flag, "http://127.0.0.1:0,https://127.0.0.1:0"), "http https ");
    // Plaintext must not spread to the addresses that were listed for TLS only.
    EXPECT_TRUE(has(sockets(flag, "http://127.0.0.1:1,https://0.0.0.0:1"), "overlaps"));
  }
  for (const std::string flag : {"--listen-peer-urls", "--listen-metrics-urls"})
    EXPECT_TRUE(has(from_flags({flag + "=http://127.0.0.1:1,https://127.0.0.1:1"}).error, "overlaps"));
}

TEST(EtcdFlags, SetMemberLocalAddrChoosesAnAdvertisedAddress) {
  const auto source = [](const std::string& gates, const std::string& urls) {
    const Outcome r = from_flags({"--feature-gates=" + gates, "--initial-advertise-peer-urls=" + urls});
    return r.error + r.config.peer_source.text();
  };
  const std::string on = "SetMemberLocalAddr=true", one = "http://192.0.2.1:1";
  EXPECT_EQ(source("", one), "");
  EXPECT_EQ(source(on, "http://0.0.0.0:1,http://127.0.0.1:1,http://192.0.2.2:1,http://a:1," + one),
            "192.0.2.1:0");
  EXPECT_EQ(source(on, "https://[2001:db8::1]:1"), "[2001:db8::1]:0");
  EXPECT_EQ(source(on, "http://127.0.0.2:1"), "127.0.0.2:0");
  EXPECT_EQ(source("AllAlpha=true", one), "192.0.2.1:0");
  EXPECT_EQ(source("SetMemberLocalAddr=false,AllAlpha=true", one), "");
  EXPECT_EQ(from_flags({"--feature-gates=" + on, "--initial-advertise-peer-urls=" + one}).warnings, "");
}

TEST(EtcdFlags, LeaseCheckpointsFollowTheirGate) {
  const auto interval = [](const std::string& gates) {
    return from_flags({"--feature-gates=" + gates}).config.node.lease_checkpoint_interval_ns / 1'000'000'000;
  };
  for (const char* on :
       {"LeaseCheckpoint=true", "LeaseCheckpoint=true,LeaseCheckpointPersist=true", "AllAlpha=true"})
    EXPECT_EQ(interval(on), 300u) << on;
  for (const char* off : {"", "LeaseCheckpointPersist=true", "LeaseCheckpoint=false,AllAlpha=true"})
    EXPECT_EQ(interval(off), 0u) << off;
  EXPECT_EQ(from_flags({"--feature-gates=LeaseCheckpoint=true,LeaseCheckpointPersist=true"}).warnings, "");
}

TEST(EtcdFlags, HarmlessOdditiesAreAccepted) {
  EXPECT_EQ(from_flags({"--auth-token="}).error, "");
  EXPECT_EQ(
      from_flags({"--socket-reuse-port", "--listen-peer-urls=http://0.0.0.0:7,http://127.0.0.1:7"}).error,
      "");
  for (const char* url : {"http://u:p@a:1", "http://a:", "http://a:1?x"})
    EXPECT_EQ(from_flags({std::string("--advertise-client-urls=") + url}).config.node.client_urls,
              std::vector<std::string>{url});
}

TEST(EtcdFlags, LogSettingsAreAccepted) {
  EXPECT_EQ(from_flags({"--log-outputs=systemd/journal"}).config.log.outputs,
            std::vector<std::string>{"stderr"});
  const Outcome r =
      from_flags({"--log-outputs=file:///x.log", "--enable-log-rotation",
                  R"(--log-rotation-config-json={"compress": true, "filename": "y", "maxage": -1})"});
  EXPECT_EQ(r.error, "");
  EXPECT_EQ(r.config.log.outputs, std::vector<std::string>{"/x.log"});
  EXPECT_TRUE(has(r.warnings, "key=compress"));
  EXPECT_TRUE(has(r.warnings, "key=filename"));
}

TEST(EtcdFlags, DefaultsFollowTheNameAndTheDefaultRoute) {
  const Outcome renamed = from_flags({"--name=a", "--initial-cluster=default=http://localhost:2380"});
  EXPECT_STREQ(check_bootstrap(renamed.config).text(), "");
  const Outcome r = from_yaml(
      "name: a\nlisten-peer-urls: http://0.0.0.0:7\nlisten-client-urls: http://0.0.0.0:8\n"
      "initial-cluster: a=http://192.0.2.7:7\n");
  EXPECT_STREQ(check_bootstrap(r.config).text(), "");
  EXPECT_EQ(r.config.node.client_urls, std::vector<std::string>{"http://192.0.2.7:8"});
}

TEST(EtcdFlags, DiscoveryStopsOnlyANewMember) {
  const Outcome r = from_flags({"--discovery-endpoints=example.org:1", "--discovery-password=canary"});
  EXPECT_EQ(r.error, "");
  EXPECT_TRUE(has(check_bootstrap(r.config).text(), "list all members in --initial-cluster"));
  EXPECT_FALSE(has(describe(r.config) + r.warnings, "canary"));
}

TEST(EtcdFlags, MistakesAreNamedWithTheirCure) {
  EXPECT_TRUE(has(from_flags({"--heartbeat-interval=100ms"}).error, "milliseconds; write it without a unit"));
  EXPECT_TRUE(has(from_flags({"put", "a", "b"}).error, "use a client, as in `etcdctl put ...`"));
  const Outcome own = from_flags({"--name=a", "--initial-cluster=a=http://localhost:2379"});
  EXPECT_TRUE(
      has(check_bootstrap(own.config).text(), "2379 is the client port: --initial-cluster takes peer URLs"));
  const Outcome other =
      from_flags({"--name=a", "--initial-cluster=a=http://localhost:2380,b=http://192.0.2.1:2379"});
  EXPECT_TRUE(has(other.warnings, "client port; use the ports of --listen-peer-urls member=b"));
}

TEST(LateName, IsAwaitedUntilTheTimeout) {
  for (const char* advertised : {"http://192.0.2.1:2380", "http://db-0:2380"}) {
    const Outcome r = from_flags({"--name=db-0", "--initial-cluster=db-0=http://db-0.db:2380",
                                  std::string("--initial-advertise-peer-urls=") + advertised});
    int failures = 3;
    NameWait wait;
    wait.retry_ms = 0;
    wait.lookup = [&](const std::string& address) -> std::vector<std::string> {
      if (address != "db-0.db:2380") return {"192.0.2.1:2380"};
      if (failures-- > 0) return {};
      return {"[2001:db8::1]:2380", "192.0.2.1:2380"};
    };
    EXPECT_STREQ(check_bootstrap(r.config, wait).text(), "");
    EXPECT_LT(failures, 0);
    failures = 3;
    wait.timeout_ms = 0;
    EXPECT_TRUE(has(check_bootstrap(r.config, wait).text(), "the host name \"db-0.db\" did not resolve"));
  }
}

TEST(Cgroup, TheLowestLimitOfVersion2Counts) {
  const TempDir root;
  EXPECT_EQ(cgroup_memory_limit(root.path()), UINT64_MAX);
  root.write("proc/self/mountinfo", "30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw\n");
  root.write("proc/self/cgroup", "0::/pod/container\n");
  root.write("sys/fs/cgroup/pod/container/memory.max", "max\n");
  EXPECT_EQ(cgroup_memory_limit(root.path()), UINT64_MAX);
  root.write("sys/fs/cgroup/pod/memory.max", "134217728\n");
  EXPECT_EQ(cgroup_memory_limit(root.path()), 134217728u);
  root.write("sys/fs/cgroup/pod/memory.high", "100000000\n");
  EXPECT_EQ(cgroup_memory_limit(root.path()), 100000000u);
  root.write("proc/self/cgroup", "0::/\n");  // in a cgroup namespace
  root.write("sys/fs/cgroup/memory.max", "4096\n");
  EXPECT_EQ(cgroup_memory_limit(root.path()), 4096u);
}

TEST(Cgroup, Version1IsReadWhereTheContainerSeesOnlyItsOwnGroup) {
  const TempDir root;
  root.write("proc/self/mountinfo",
             "31 24 0:27 /docker/1 /sys/fs/cgroup/cpu ro - cgroup cgroup rw,cpu\n"
             "32 24 0:28 /docker/1 /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n");
  root.write("proc/self/cgroup", "5:cpu:/other\n4:memory:/docker/1/node\n0::/\n");
  root.write("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
  root.write("sys/fs/cgroup/memory/node/memory.limit_in_bytes", "134217728\n");
  EXPECT_EQ(cgroup_memory_limit(root.path()), 134217728u);
}

TEST(Cgroup, Version1KnowsTheLimitOfAHiddenAncestor) {
  const TempDir root;
  root.write("proc/self/mountinfo", "32 24 0:28 /ecs/task/1 /memory ro - cgroup cgroup rw,memory\n");
  root.write("proc/self/cgroup", "4:memory:/ecs/task/1\n");
  root.write("memory/memory.limit_in_bytes", "9223372036854771712\n");
  root.write("memory/memory.stat", "cache 4096\nhierarchical_memory_limit 9223372036854771712\n");
  EXPECT_FALSE(available_memory(root.path()).is_limit);
  root.write("memory/memory.stat",
             "cache 4096\nhierarchical_memsw_limit 8192\nhierarchical_memory_limit 134217728\n");
  EXPECT_EQ(available_memory(root.path()).bytes, 134217728u);
  EXPECT_TRUE(available_memory(root.path()).is_limit);
}

TEST(MemTotal, ReplacesALargerPhysicalSizeAndIsNoLimit) {
  const TempDir root;
  root.write("proc/meminfo", "MemTotal:         262144 kB\nMemFree:            1024 kB\n");
  EXPECT_EQ(available_memory(root.path()).bytes, 256u << 20);
  EXPECT_FALSE(available_memory(root.path()).is_limit);

  root.write("proc/self/mountinfo", "30 24 0:26 / /v2 rw - cgroup2 cgroup2 rw\n");
  root.write("proc/self/cgroup", "0::/\n");
  for (const uint64_t mib : {128, 256, 512}) {
    root.write("v2/memory.max", std::to_string(mib << 20));
    EXPECT_EQ(available_memory(root.path()).bytes, std::min<uint64_t>(mib, 256) << 20);
    EXPECT_EQ(available_memory(root.path()).is_limit, mib <= 256) << mib;
  }
}

TEST(MemTotal, IsIgnoredIfItIsLargerOrMalformed) {
  const TempDir root;
  const uint64_t physical = available_memory(root.path()).bytes;
  ASSERT_GT(physical, 0u);
  // In bytes, the second number wraps around to 1,024.
  for (const char* size : {"1099511627776 kB", "18014398509481985 kB", "0 kB", "-1 kB", "many", ""}) {
    root.write("proc/meminfo", std::string("MemTotal: ") + size + "\n");
    EXPECT_EQ(available_memory(root.path()).bytes, physical) << size;
  }
}

TEST(Cgroup, TheCpuQuotaIsRoundedUp) {
  const TempDir root;
  root.write(
      "proc/self/mountinfo",
      "30 24 0:26 / /v2 rw - cgroup2 cgroup2 rw\n31 24 0:27 / /v1 rw - cgroup cgroup rw,cpu,cpuacct\n");
  root.write("proc/self/cgroup", "5:cpu,cpuacct:/pod\n0::/pod\n");
  root.write("v2/pod/cpu.max", "max 100000\n");
  root.write("v1/pod/cpu.cfs_quota_us", "-1\n");
  root.write("v1/pod/cpu.cfs_period_us", "100000\n");
  EXPECT_EQ(cgroup_cpu_limit(root.path()), UINT64_MAX);
  root.write("v2/pod/cpu.max", "450000 100000\n");
  EXPECT_EQ(cgroup_cpu_limit(root.path()), 5u);
  root.write("v1/pod/cpu.cfs_quota_us", "200000\n");
  EXPECT_EQ(cgroup_cpu_limit(root.path()), 2u);
}

TEST(IoThreads, TheDefaultGrowsWithTheCpus) {
  for (const auto& [cpus, threads] :
       {std::pair(1u, 0u), {3u, 0u}, {4u, 1u}, {8u, 2u}, {12u, 4u}, {128u, 4u}}) {
    Config config;
    config.cpus = cpus;
    Action action = Action::kRun;
    ASSERT_EQ(read_config({}, {}, &config, &action).message, "");
    EXPECT_EQ(config.io_threads, threads) << cpus;
    Config small;
    small.cpus = cpus;
    ASSERT_EQ(read_config({"--memory-bytes=268435456"}, {}, &small, &action).message, "");
    EXPECT_EQ(small.io_threads, std::min(threads, 2u)) << cpus;
  }
  EXPECT_EQ(from_flags({"--io-threads=32", "--memory-bytes=8000000000"}).config.node.worker_threads, 16u);
  EXPECT_EQ(from_flags({"--io-threads=32", "--memory-bytes=268435456"}).config.node.worker_threads, 4u);
  EXPECT_EQ(from_flags({"--io-threads=7"}).config.io_threads, 7u);
  for (const char* wrong : {"--io-threads=33", "--io-threads=-1", "--io-threads=many"})
    EXPECT_TRUE(has(from_flags({wrong}).error, "neither auto nor a number from 0 to 32")) << wrong;
}

TEST(Cpus, TheFlagSizesEveryPoolAndCheckConfigShowsThem) {
  using Counts = std::array<uint32_t, 5>;
  const auto on = [](const std::string& cpus) {
    return from_flags({"--cpus=" + cpus, "--memory-bytes=8589934592"}).config;
  };
  const auto counts = [](const Config& c) {
    return Counts{c.io_threads, c.node.worker_threads, c.read_threads, c.handshake_threads, c.bcrypt_threads};
  };
  EXPECT_EQ(counts(on("1")), (Counts{0, 0, 16, 2, 1}));
  EXPECT_EQ(counts(on("8")), (Counts{2, 4, 16, 4, 4}));
  EXPECT_EQ(counts(on("64")), (Counts{4, 16, 32, 8, 4}));
  EXPECT_EQ(on("0").cpus, available_cpus());
  for (const char* line :
       {"cpus: \"64\"  # --cpus", "I/O threads: 4\n", "build long responses: 16\n", "being built: 33554432\n",
        "uncached values: 32\n", "of clients: 8\n", "checks: 4\n"})
    EXPECT_TRUE(has(describe(on("64")), line)) << line;
  for (const char* wrong : {"--cpus=-1", "--cpus=1.5", "--cpus=500m"})
    EXPECT_TRUE(has(from_flags({wrong}).error, "cpus")) << wrong;
}

TEST(IndexRecords, FollowTheQuotaUnlessTheFlagIsGiven) {
  const auto keeps = [](const std::vector<std::string>& flags) {
    return from_flags(flags).config.node.keeps_index_records();
  };
  EXPECT_FALSE(keeps({}));
  EXPECT_FALSE(keeps({"--quota-backend-bytes=8589934592"}));
  EXPECT_TRUE(keeps({"--quota-backend-bytes=8589934593"}));
  EXPECT_TRUE(keeps({"--quota-backend-bytes=-1"}));
  EXPECT_FALSE(keeps({"--quota-backend-bytes=-1", "--index-records=off"}));
  EXPECT_TRUE(keeps({"--index-records=on"}));
  EXPECT_TRUE(has(from_flags({"--index-records=yes"}).error, "index-records"));
}

TEST(Cgroup, TheDefaultCacheFitsAndALargerExplicitOneIsWarnedOf) {
  constexpr uint64_t kLimit = 128u << 20;
  EXPECT_EQ(from_flags({}, 2u << 30).config.node.cache_bytes, 224u << 20);
  EXPECT_EQ(from_flags({}, kLimit).config.node.cache_bytes, 32u << 20);
  const Outcome r = from_flags({"--cache-bytes=234881024"}, kLimit);
  EXPECT_EQ(r.config.node.cache_bytes, 234881024u);
  EXPECT_TRUE(has(r.warnings, "lower --cache-bytes"));
}

TEST(Defaults, TheCacheMayGrowToASixteenthOfTheMemory) {
  constexpr uint64_t kLarge = uint64_t{64} << 30;
  const auto mib = [](const Config& config) {
    return std::pair(std::min(config.node.min_cache_bytes, config.node.cache_bytes) >> 20,
                     config.node.cache_bytes >> 20);
  };
  EXPECT_EQ(mib(from_flags({}).config), std::pair(224ul, 512ul));
  EXPECT_EQ(mib(from_flags({}, kLarge).config), std::pair(224ul, 1024ul));
  EXPECT_EQ(mib(from_flags({"--memory-bytes=" + std::to_string(kLarge)}).config), std::pair(224ul, 4096ul));
  EXPECT_EQ(mib(from_flags({"--cache-bytes=2147483648"}, kLarge).config), std::pair(2048ul, 2048ul));
  for (const bool has_limit : {false, true}) {
    Config pod{.memory_bytes = kLarge, .has_memory_limit = has_limit, .default_host = "192.0.2.7"};
    Action action = Action::kRun;
    ASSERT_TRUE(read_config({}, {{"KUBERNETES_SERVICE_HOST", "192.0.2.1"}}, &pod, &action).ok());
    EXPECT_EQ(mib(pod), std::pair(224ul, has_limit ? 4096ul : 224ul));
  }
}

TEST(Defaults, CompactionFollowsTheWritesUnlessItsPaceIsSet) {
  EXPECT_TRUE(from_flags({}).config.node.compaction_follows_writes);
  for (const char* flag : {"--compaction-batch-limit=1000", "--compaction-sleep-interval=10ms"})
    EXPECT_FALSE(from_flags({flag}).config.node.compaction_follows_writes) << flag;
}

TEST(Defaults, OnlyOurEnginesGetANumberOfOpenFiles) {
  using Options = decltype(PluginRequest::options);
  const auto options_of = [](const char* name, const Options& given) {
    PluginRequest engine;
    engine.name = name;
    engine.options = given;
    add_open_files_option(524288, 2u << 30, &engine);
    return engine.options;
  };
  EXPECT_EQ(options_of("rocksdb", {}), (Options{{"open_files", "2048"}}));
  EXPECT_EQ(options_of("leveldb", {{"open_files", "100"}}), (Options{{"open_files", "100"}}));
  EXPECT_EQ(options_of("bbolt", {}), Options());
}

TEST(MemoryBudgets, FollowTheMemoryWithinBounds) {
  const auto sized_for = [](uint64_t mib) {
    return from_flags({"--memory-bytes=" + std::to_string(mib << 20)}).config.node;
  };
  for (const auto& [memory, unsynced] :
       {std::pair{1u, 16u}, {256, 32}, {1024, 128}, {4096, 128}, {65536, 256}})
    EXPECT_EQ(sized_for(memory).budget.unsynced_writes() >> 20, unsynced) << memory;
  EXPECT_EQ(sized_for(256).cache_bytes >> 20, 64u);
  const Config detected = from_flags({}).config;
  EXPECT_EQ(detected.node.budget.memory, detected.memory_bytes);
}

}  // namespace
}  // namespace quorate::host
