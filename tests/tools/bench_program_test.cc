// quorate-bench as its users run it. The tests assert on output and files, never on speed.
#include <gtest/gtest.h>
#include <linux/magic.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <thread>

#include "client/socket.h"
#include "compare/cluster.h"
#include "support/process.h"

namespace quorate::test {
namespace {

namespace fs = std::filesystem;
using bench::format;
using nlohmann::json;

constexpr const char* kBench = QUORATE_BINARY_DIR "/bin/quorate-bench";
constexpr const char* kQuorate = QUORATE_BINARY_DIR "/bin/quorate";
constexpr Millis kLimit{200000};

#define EXPECT_CONTAINS(text, part) EXPECT_NE((text).find(part), std::string::npos) << (text)

Command command_of(const std::string& program, const std::string& words) {
  Command command{bench::split(words, ' ')};
  command.argv.insert(command.argv.begin(), program);
  return command;
}

Ended run_bench(const std::string& words) { return run(command_of(kBench, words), kLimit); }

std::string etcd_binary() { return env_or("QUORATE_ETCD", find_program("etcd")); }

// One member, and etcdctl as an independent witness.
class Member {
 public:
  explicit Member(const std::string& binary, const std::string& flags = "", const std::string& tls_flags = "")
      : url_(format("%s://127.0.0.1:%d", tls_flags.empty() ? "http" : "https", free_port())),
        ctl_flags_(tls_flags),
        process_(command_of(binary, format("--data-dir=%s --listen-client-urls=%s --advertise-client-urls=%s "
                                           "--listen-peer-urls=http://127.0.0.1:%d %s",
                                           (dir_ / "data").c_str(), url_.c_str(), url_.c_str(), free_port(),
                                           flags.c_str())),
                 dir_ / "log") {
    EXPECT_TRUE(wait_until(Millis(60000), [&] { return ctl("get x").code == 0; })) << process_.err();
  }

  const std::string& url() const { return url_; }
  void signal(int number) { process_.signal(number); }

  Ended ctl(const std::string& words) const {
    return run(command_of(find_program("etcdctl"),
                          format("--endpoints=%s %s %s", url_.c_str(), ctl_flags_.c_str(), words.c_str())));
  }
  json get(const std::string& words) const { return json::parse(ctl("get -w json " + words).out); }
  uint64_t revision() const { return get("x")["header"]["revision"]; }
  uint64_t count(const std::string& prefix) const {
    return get("--limit=1 --prefix " + prefix).value("count", 0);
  }

  Ended bench(const std::string& words) const { return run_bench("--endpoints=" + url_ + " " + words); }
  // The result of a run that must succeed.
  json result(const std::string& words) const {
    const Ended ended = bench(words + " --output=json");
    EXPECT_EQ(ended.code, 0) << words << "\n" << ended.out << ended.err;
    return ended.out.empty() ? json::object() : json::parse(ended.out);
  }

 private:
  TempDir dir_;
  std::string url_, ctl_flags_;
  Process process_;
};

void expect_commands_work(const Member& member, const std::string& protocol) {
  const auto result = [&](const std::string& words) {
    return member.result(format("--protocol=%s --conns=2 --clients=8 %s", protocol.c_str(), words.c_str()));
  };
  const std::string prefix = protocol + "/";
  const uint64_t before = member.revision();
  EXPECT_EQ(result("put --total=60 --key-space-size=40 --sequential-keys --check-hashkv --prefix=" +
                   prefix)["operations"],
            60);
  EXPECT_EQ(result("txn-put --total=10 --txn-ops=5 --key-space-size=50 --prefix=txn/" + prefix)["operations"],
            10);
  EXPECT_EQ(member.revision(), before + 70);
  EXPECT_EQ(member.count(prefix), 40u);
  EXPECT_EQ(member.count("txn/" + prefix), 50u);
  for (const char* read : {"--paginate --limit=7", "--count-only", "--keys-only --consistency=s"})
    EXPECT_EQ(result(format("range %s --prefix --total=20 %s", prefix.c_str(), read))["operations"], 20);
  const json mixed = result("txn-mixed --total=100 --limit=5");
  EXPECT_EQ(member.revision(), before + 70 + mixed["by_operation"]["write"]["count"].get<uint64_t>());
  EXPECT_EQ(result("watch --streams=3 --watch-per-stream=2 --watched-key-total=2 --key-space-size=2 "
                   "--sequential-keys --put-total=10")["operations"],
            30);
  EXPECT_EQ(result("watch-latency --streams=2 --watchers-per-stream=2 --prevkv --put-total=5")["operations"],
            20);
  EXPECT_EQ(result("watch-busy --key-space-size=5 --total=20")["operations"], 20);
  EXPECT_EQ(result("lease-keepalive --total=50")["operations"], 50);
  EXPECT_EQ(result("get --keys=300 --total=100")["operations"], 100);
  // Enough to use up the flow control windows in both directions.
  EXPECT_EQ(result("list --keys=30 --val-size=100001 --limit=20 --total=20")["operations"], 20);
  const json cluster = result("kubernetes --pods=150 --nodes=3 --total=1000");
  EXPECT_EQ(member.count("/quorate-bench/registry/pods/"), 150u);
  EXPECT_GE(cluster["by_operation"].size(), 5u);
}

TEST(Load, EtcdsExampleWorksAgainstQuorateAndEtcd) {
  for (const std::string& binary : {std::string(kQuorate), etcd_binary()}) {
    const Member member(binary);
    const Ended ended = member.bench(
        "--target-leader --conns=1 --clients=1 put --key-size=8 --sequential-keys --total=100 "
        "--val-size=256");
    EXPECT_EQ(ended.code, 0) << ended.err;
    for (const char* part : {"Summary:", "Requests/sec:", "Response time histogram:", "99.9% in"})
      EXPECT_CONTAINS(ended.out, part);
    EXPECT_EQ(member.revision(), 101u);
    EXPECT_EQ(member.ctl("get 00000000 --print-value-only").out.size(), 257u);
  }
}

TEST(Load, EveryCommandWorksOverGrpcAndJson) {
  const Member member(kQuorate);
  expect_commands_work(member, "grpc");
  expect_commands_work(member, "json");
  EXPECT_EQ(member.result("range grpc/ --prefix --stream --total=5")["operations"], 5);
}

TEST(Load, EveryCommandWorksAgainstEtcd) { expect_commands_work(Member(etcd_binary()), "grpc"); }

TEST(Load, YcsbMixesHaveTheirProportions) {
  const Member member(kQuorate);
  const std::tuple<char, const char*, const char*, int> mixes[] = {
      {'A', "read", "update", 50}, {'B', "read", "update", 5}, {'C', "read", "update", 0},
      {'D', "read", "insert", 5},  {'E', "scan", "insert", 5}, {'F', "read", "read-modify-write", 50}};
  for (const auto& [mix, read, write, percent] : mixes) {
    const uint64_t before = member.revision();
    const json kinds = member.result(
        format("ycsb %c --keys=100 --total=1000 --clients=20 --prefix=%c/", mix, mix))["by_operation"];
    const int writes = kinds.contains(write) ? kinds[write]["count"].get<int>() : 0;
    EXPECT_NEAR(writes, 10 * percent, 4 * std::min(percent, 15)) << mix;
    EXPECT_EQ(kinds[read]["count"], 1000 - writes);
    EXPECT_EQ(member.revision(), before + 1 + writes);
    EXPECT_EQ(member.count(format("%c/", mix)), 100u + (write == std::string("insert") ? writes : 0));
  }
}

TEST(Load, TheSchedulingMixHasThePublishedProportions) {
  const Member member(kQuorate);
  const json kinds = member.result(
      "kubernetes --mix=scheduling --pods=100 --nodes=100 --total=3000 --clients=4")["by_operation"];
  EXPECT_NEAR(kinds["renew node lease"]["count"].get<double>(), 2600, 100);
  EXPECT_NEAR(kinds["update pod"]["count"].get<double>(), 200, 70);
  EXPECT_NEAR(kinds["replace pod"]["count"].get<double>(), 200, 70);
}

TEST(Load, CompactsTheHistory) {
  const Member member(kQuorate);
  member.result("put --total=100 --compact-every=40 --compact-index-delta=10");
  EXPECT_CONTAINS(member.ctl("get x --rev=20").err, "compacted");
  EXPECT_EQ(member.ctl("get x --rev=90").code, 0);
}

TEST(Load, ReplaysAHistoryOnQuorateAndEtcd) {
  const std::pair<const char*, int> cases[] = {
      {"", 3}, {"--watched-keys=4 --clients=2", 12}, {"--watched-keys=0 --prevkv --val-size=100000", 60}};
  for (const std::string& binary : {std::string(kQuorate), etcd_binary()}) {
    const Member member(binary);
    for (const auto& [flags, events] : cases) {
      const uint64_t before = member.revision();
      json result =
          member.result(format("watch-replay --keys=20 --versions=3 --hot-puts=7 --total=3 %s", flags));
      EXPECT_EQ(result["operations"], 3) << flags;
      EXPECT_EQ(result["events_per_replay"], events) << flags;
      EXPECT_EQ(member.revision(), before + 67);
    }
  }
}

TEST(Load, NamesTheCompactionThatCancelledAWatch) {
  const Member member(kQuorate);
  const TempDir dir;
  Process load(
      command_of(kBench, "watch-replay --keys=1 --rate=20 --duration=10m --endpoints=" + member.url()),
      dir / "log");
  ASSERT_TRUE(wait_until(kLimit, [&] { return member.revision() == 11; }));
  ASSERT_EQ(member.ctl("compaction 9").code, 0);
  EXPECT_EQ(load.wait(kLimit), 1);
  EXPECT_CONTAINS(load.err(), "cancelled a watch: it was behind the compaction at revision 9");
}

TEST(Load, NamesTheServersReasonForCancellingAWatch) {
  const TempDir dir;
  write_text(dir / "limits.toml", "[[limit]]\naddress = '127.0.0.1'\nwatches = 0\n");
  const Member member(kQuorate, "--limits-file=" + dir / "limits.toml");
  for (const char* protocol : {"grpc", "json"}) {
    const Ended ended = member.bench(format("watch-latency --protocol=%s", protocol));
    EXPECT_EQ(ended.code, 1);
    EXPECT_CONTAINS(ended.err, "the server cancelled a watch: ");
    EXPECT_CONTAINS(ended.err, "too many requests");
  }
}

TEST(Load, RespectsTheServersLimitOnStreams) {
  const Member member(kQuorate, "--max-concurrent-streams=2");
  EXPECT_EQ(member.result("put --clients=20 --total=60")["operations"], 60);
}

TEST(Load, LeasesExpireTogether) {
  const Member member(kQuorate);
  const json result =
      member.result("lease-expiry --leases=200 --rate=50 --clients=10 --baseline=1s --wait=60s");
  EXPECT_EQ(result["leases_left"], 0);
  EXPECT_TRUE(result.contains("all_gone_s"));
  EXPECT_EQ(member.count("/quorate-bench/lease-expiry/leased/"), 0u);
}

TEST(Load, UsesTlsAndLogsIn) {
  const TempDir dir;
  const std::string cert = dir / "cert.pem", key = dir / "key.pem", other = dir / "other.pem";
  bench::write_certificate(other, key);
  bench::write_certificate(cert, key);
  const std::string tls = format("--cacert=%s --cert=%s --key=%s ", cert.c_str(), cert.c_str(), key.c_str());
  const Member member(
      kQuorate,
      format("--cert-file=%s --key-file=%s --trusted-ca-file=%s", cert.c_str(), key.c_str(), cert.c_str()),
      tls);
  EXPECT_CONTAINS(member.bench(tls + "put --cacert=" + other).err, "certificate is not trusted");
  EXPECT_EQ(member.bench("put --cacert=" + cert).code, 1);
  member.result(tls + "put --total=1 --insecure-skip-tls-verify --cacert=" + other);
  for (const char* step : {"user add root:p\"w", "role add root", "user grant-role root root", "auth enable"})
    ASSERT_EQ(member.ctl(step).code, 0) << step;
  for (const char* protocol : {"grpc", "json"}) {
    const std::string put =
        format("%s--protocol=%s put --total=20 --val-size=100000 --clients=4", tls.c_str(), protocol);
    EXPECT_EQ(member.result(put + " --user=root:p\"w")["operations"], 20);
    EXPECT_CONTAINS(member.bench(put + " --user=root:wrong").err, "authentication failed");
    const Ended anonymous = member.bench(put);
    EXPECT_EQ(anonymous.code, 1);
    EXPECT_CONTAINS(anonymous.out, "Error distribution:\n  [20]");
  }
}

// Responds to every HTTP request of one connection with the same JSON, after `delay`.
// If `body` is empty, it never responds.
class FixedResponse {
 public:
  explicit FixedResponse(const std::string& body, Millis delay = {}) : port_(free_port()) {
    const sockaddr_in address{AF_INET, htons(port_), {htonl(INADDR_LOOPBACK)}, {}};
    const int on = 1;
    setsockopt(listener_, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    EXPECT_EQ(bind(listener_, reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
    listen(listener_, 1);
    thread_ = std::thread([this, body, delay] {
      const std::string response =
          format("HTTP/1.1 200 OK\r\nContent-Length: %zu\r\n\r\n%s", body.size(), body.c_str());
      const int fd = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC);
      char buffer[4096];
      for (ssize_t size; (size = read(fd, buffer, sizeof buffer)) > 0;) {
        if (buffer[size - 1] != '}' || body.empty()) continue;
        std::this_thread::sleep_for(delay);
        send(fd, response.data(), response.size(), MSG_NOSIGNAL);
      }
      close(fd);
    });
  }
  ~FixedResponse() {
    shutdown(listener_, SHUT_RDWR);
    thread_.join();
    close(listener_);
  }
  Ended bench(const char* words) const {
    return run_bench(format("--protocol=json --endpoints=127.0.0.1:%d --total=3 %s", port_, words));
  }

 private:
  const uint16_t port_;
  const int listener_ = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  std::thread thread_;
};

TEST(Load, ReportsWrongResponses) {
  const char* get = "get --preload=false --keys=1 --key-size=1 --prefix= --val-size=1";
  const std::tuple<const char*, const char*, const char*> cases[] = {
      {"put", R"({"header":{"revision":"7"}})", "[2]\ta write did not get a new revision"},
      {get, "{}", "[3]\ta range lacks keys"},
      {get, R"({"kvs":[{"key":"MQ==","value":"AA=="}],"count":"1"})", "a range returned a wrong key"},
      {get, R"({"kvs":[{"key":"MA==","value":"AA=="}],"count":"1"})", "a range returned a wrong value"},
      {"range 0 9", R"({"kvs":[{"key":"MQ=="},{"key":"MA=="}],"count":"2"})", "out of range or order"},
      {"range 0 9", R"({"kvs":[{"key":"MQ=="}],"count":"2"})", "do not match its count"},
      {"txn-put", R"({"header":{"revision":"7"}})", "did not succeed"},
      {"put", R"({"header":{)", "malformed JSON"},
      {"put --timeout=100ms", "", "no response for 0.1 s"}};
  for (const auto& [words, body, message] : cases) {
    const Ended ended = FixedResponse(body).bench(words);
    EXPECT_EQ(ended.code, 1) << body;
    EXPECT_CONTAINS(ended.out + ended.err, message);
  }
}

TEST(Load, AnOpenLoopCountsTheWaitForAFreeClient) {
  const Member member(kQuorate);
  const json result = member.result("put --rate=1000000000 --total=50");
  // In a closed loop of one client, the latencies could not add up to more than the run.
  EXPECT_GT(50 * result["latency"]["mean_ms"].get<double>(), 1000 * result["seconds"].get<double>());
  EXPECT_CONTAINS(result["warnings"].dump(), "waited for a free client");
}

TEST(Load, AnOpenLoopCountsRequestsThatWereNeverSent) {
  const Member member(kQuorate);
  const json puts = member.result("put --rate=1000000 --duration=500ms");
  EXPECT_EQ(puts["latency"]["count"], 500000);
  EXPECT_EQ(puts["unsent"], 500000 - (member.revision() - 1));
  EXPECT_CONTAINS(puts["warnings"].dump(), "due but not sent");
  EXPECT_EQ(member.result("put --rate=1000000 --warmup=125ms --duration=125ms")["latency"]["count"], 125000);
  EXPECT_EQ(member.result("watch-latency --streams=2 --watchers-per-stream=3 --put-rate=1000000 "
                          "--duration=125ms")["latency"]["count"],
            6 * 125000);
}

TEST(Load, AStallCountsWholeBeyondTheEndOfTheRun) {
  const Ended ended = FixedResponse(R"({"header":{"revision":"7"}})", Millis(1500))
                          .bench("put --total=1000 --rate=100 --duration=500ms --output=json");
  ASSERT_EQ(ended.code, 0) << ended.err;
  const json result = json::parse(ended.out);
  EXPECT_EQ(result["unsent"], 49);
  EXPECT_EQ(result["latency"]["count"], 50);
  EXPECT_GE(result["latency"]["min_ms"], 1000);
  EXPECT_GE(result["longest_stall_ms"], 1500);
}

TEST(Load, SamplesHaveOneRowPerSecond) {
  const Ended ended = Member(kQuorate).bench("put --rate=20 --duration=1s --sample");
  EXPECT_CONTAINS(ended.out, "AVG-THROUGHPUT\n0,");
  EXPECT_EQ(ended.out.find("\n1,"), std::string::npos) << ended.out;
}

TEST(Load, PrintsThePartialResultAfterCtrlCOrAShutdown) {
  Member member(kQuorate);
  for (const bool shutdown : {false, true}) {
    const TempDir dir;
    const uint64_t before = member.revision();
    Process load(command_of(kBench, "put --rate=100 --duration=10m --endpoints=" + member.url()),
                 dir / "log");
    ASSERT_TRUE(wait_until(kLimit, [&] { return member.revision() > before + 3; }));
    if (shutdown)
      member.signal(SIGTERM);
    else
      load.signal(SIGINT);
    EXPECT_EQ(load.wait(kLimit), shutdown ? 1 : 128 + SIGINT);
    EXPECT_CONTAINS(load.out(), "99.9% in");
    EXPECT_CONTAINS(load.err(), "figures are partial");
    EXPECT_CONTAINS(load.err(), shutdown ? "the server shut down" : "interrupted");
  }
}

TEST(Load, ChecksEveryEndpointAtTheStart) {
  const Member member(kQuorate), twin(kQuorate), other(kQuorate, "--initial-cluster-token=other");
  const std::string dead = format("127.0.0.1:%d", free_port());
  for (const char* protocol : {"grpc", "json"}) {
    const auto put_also_to = [&](const std::string& endpoint) {
      return member.bench(format("put --total=1 --protocol=%s --endpoints=%s", protocol, endpoint.c_str()));
    };
    const Ended warned = put_also_to(format("%s,%s", dead.c_str(), member.url().c_str()));
    EXPECT_EQ(warned.code, 0) << warned.err;
    EXPECT_CONTAINS(warned.err, "warning: leaving out the endpoint " + dead);
    for (const Member* stranger : {&twin, &other}) {
      const Ended refused = put_also_to(stranger->url());
      EXPECT_EQ(refused.code, 1);
      EXPECT_CONTAINS(refused.err, stranger->url() + " belong to different clusters");
    }
  }
  EXPECT_EQ(member.revision(), 3u);
  EXPECT_CONTAINS(run_bench(format("put --endpoints=%s,%s", dead.c_str(), dead.c_str())).err,
                  "no endpoint answers");
}

TEST(Usage, ErrorsNameTheCause) {
  const std::pair<const char*, const char*> cases[] = {
      {"", "no command given"},
      {"pot", "unknown command 'pot'"},
      {"stm --keys=1", "stm of etcd's benchmark is not supported"},
      {"watch-get", "not supported"},
      {"mvcc put", "not supported"},
      {"list --keys=2000000000", "needs --sequential-keys"},
      {"put --limit=1", "put has no flag --limit"},
      {"put --total=-1", "--total must be a whole number"},
      {"put --clients", "--clients needs a value"},
      {"put --duration=5", "a duration such as"},
      {"put --warmup=1s", "--warmup needs --duration"},
      {"put --key-size=1 --key-space-size=17", "17 keys need --key-size=2"},
      {"put --protocol=xml", "--protocol must be grpc or json"},
      {"put --endpoints=nowhere", "neither HOST:PORT nor"},
      {"range", "range needs KEY [END]"},
      {"--prefix range", "range needs KEY [END]"},  // a switch of range, but with a value in put
      {"--prefix range put --warmup=1s", "--warmup needs --duration"},
      {"watch-replay --protocol=json", "needs --protocol=grpc"},
      {"ycsb G", "the YCSB mixes are A to F"},
      {"txn-put --txn-ops=2", "cannot put a key twice"}};
  const std::string endpoint = format("--endpoints=127.0.0.1:%d ", free_port());
  for (const auto& [words, message] : cases) {
    const Ended ended = run_bench(endpoint + words);
    EXPECT_EQ(ended.code, 2) << words;
    EXPECT_CONTAINS(ended.err, message);
  }
  const Ended refused = run_bench(endpoint + "put");
  EXPECT_EQ(refused.code, 1);
  EXPECT_CONTAINS(refused.err, "cannot connect: Connection refused");
  EXPECT_CONTAINS(run_bench("put --help").out, "--sequential-keys");
  EXPECT_CONTAINS(run_bench("help compare").out, "overwrite-4k");
}

class Compare : public testing::Test {
 protected:
  Compare() { fs::create_directory(work_); }

  Command command(const std::string& words) const {
    return command_of(kBench, format("compare --work-dir=%s --out=%s --rounds=1 --settle=0 --scale=0.004 %s",
                                     work_.c_str(), out_.c_str(), words.c_str()));
  }
  json manifest() const { return json::parse(read_text(out_ + "/manifest.json")); }

  // The first round's figure of that name in results.csv; NaN if there is none.
  double figure(const std::string& id) const {
    const std::string csv = read_text(out_ + "/results.csv"), row = ",1," + id + ",";
    const size_t at = csv.find(row);
    return at == csv.npos ? std::nan("") : std::stod(csv.substr(at + row.size()));
  }

  // The processes that were given a data directory in the work directory.
  size_t servers() const {
    size_t count = 0;
    for (const fs::directory_entry& entry : fs::directory_iterator("/proc"))
      count += bench::read_file(entry.path() / "cmdline").find("--data-dir=" + work_) != std::string::npos;
    return count;
  }

  const TempDir dir_;
  const std::string work_ = dir_ / "work", out_ = dir_ / "out";
};

TEST_F(Compare, MeasuresEachWatchReplay) {
  const Ended ended = run(command("--engines=rocksdb --restart=false --workloads=watch-replay"), kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  const std::string csv = read_text(out_ + "/results.csv");
  for (const auto& [name, events] :
       {std::pair("key", 10), {"prefix", 160}, {"all", 400}, {"prevkv", 400}, {"hot-key", 10}}) {
    EXPECT_CONTAINS(csv, format(R"("replay-%s","rocksdb",1,events_per_replay,%d,)", name, events));
    EXPECT_CONTAINS(csv, format(R"("replay-%s","rocksdb",1,server_cpu_us,)", name));
  }
}

TEST_F(Compare, RunsEveryDurableEngineAndEtcdInAlternatingOrder) {
  write_text(work_ + "/mine", "kept");
  Command compare = command("--rounds=2 --no-cache --etcd=" + etcd_binary());
  compare.argv.emplace_back("--custom=small=get --keys=100000 --total=10000 --tls");
  compare.env = {"ETCD_WAL_DIR=" + dir_ / "wal"};
  const Ended ended = run(compare, kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  const json all = manifest();
  std::vector<std::string> names;
  for (const json& server : all["servers"]) names.push_back(server["name"]);
  EXPECT_EQ(names, (std::vector<std::string>{"etcd", "rocksdb", "leveldb", "lmdb"}));
  std::vector<int> order;
  for (const json& trial : all["workloads"][0]["runs"]) order.push_back(trial["server"]);
  EXPECT_EQ(order, (std::vector{0, 1, 2, 3, 3, 2, 1, 0}));
  EXPECT_EQ(all["servers"][1]["flags"].back(), "--cache-bytes=0");
  EXPECT_CONTAINS(all["servers"][0]["version"].dump(), "etcd Version");
  EXPECT_CONTAINS(all["environment"]["kernel"].dump(), "Linux");
  const std::string csv = read_text(out_ + "/results.csv");
  for (const char* figure : {"ops_per_s", "p99_ms", "server_cpu_us", "loop_cpu_us", "cores", "memory_mib",
                             "disk_mib", "restart_s"})
    EXPECT_CONTAINS(csv, format("\"small\",\"lmdb\",2,%s,", figure));
  EXPECT_CONTAINS(read_text(out_ + "/report.html"), "\"name\":\"leveldb\"");
  for (const char* row :
       {R"("rocksdb",1,engine_lookups_percent,100,)", R"("rocksdb",1,read_amplification,)",
        R"("etcd",1,engine_disk_mib,)", R"("etcd",1,compaction_s,)", R"("lmdb",1,compaction_s,)"})
    EXPECT_CONTAINS(csv, row);
  EXPECT_EQ(csv.find(R"("lmdb",1,read_amplification)"), csv.npos);
  EXPECT_CONTAINS(csv, R"("rocksdb",1,restart_read_mib,)");
  EXPECT_EQ(csv.find(R"("etcd",1,restart_read_mib)"), csv.npos);
  EXPECT_CONTAINS(ended.out, "lmdb: storage-lmdb 1.0.0, library 0.9.");
  for (const char* option : {"compression=lz4", "compression=none", "max_readers=4096"})
    EXPECT_CONTAINS(ended.out, option);
  EXPECT_CONTAINS(all["workloads"][0]["runs"][3]["engine_statistics"].dump(), "tree_bytes");
  EXPECT_FALSE(fs::exists(dir_ / "wal"));
  EXPECT_TRUE(fs::remove(work_ + "/mine"));
  EXPECT_TRUE(fs::is_empty(work_));
  EXPECT_EQ(servers(), 0u);
}

class CompareSnapshot : public Compare {
 protected:
  // With all that must not disturb the load: a revision above the request limits, a lease, and
  // authentication.
  void save(const std::string& binary, bool compacts) const {
    const Member member(binary, "--bcrypt-cost=4");
    EXPECT_EQ(run_bench("put --total=300 --key-space-size=300 --sequential-keys --clients=50 --endpoints=" +
                        member.url())
                  .code,
              0);
    const auto ctl = [&](const std::string& words) {
      const Ended ended = member.ctl(words);
      EXPECT_EQ(ended.code, 0) << words << ended.err;
      return ended.out;
    };
    EXPECT_EQ(ctl("del --from-key !"), "300\n");
    for (const char* key : {"a", "b", "a"}) ctl(format("put /canary/%s canary", key));
    ctl("put /canary/leased canary --lease=" + bench::split(ctl("lease grant 60"), ' ').at(1));
    if (compacts) ctl("compaction 306");
    for (const char* words : {"user add root:canary", "auth enable"}) ctl(words);
    ctl("--user=root:canary snapshot save " + file_);
  }
  Ended compare(const std::string& flags) const {
    return run(
        command(format("--from-snapshot=%s --duration=1s --warmup=0 %s", file_.c_str(), flags.c_str())),
        kLimit);
  }

  const std::string file_ = dir_ / "saved.db";
};

TEST_F(CompareSnapshot, ReplaysAndReadsTheDataAndRevealsNoneOfIt) {
  save(etcd_binary(), false);
  const Ended ended = compare(
      "--workloads=snapshot-replay,snapshot-space,snapshot-get-cold,snapshot-list-uncached --restart=false "
      "--engines=" QUORATE_BINARY_DIR "/lib/quorate/plugins/libstorage-lmdb.so --etcd=" +
      etcd_binary());
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  for (const char* text : {"305 revisions", "1 revision(s) of over 128 changes", "repeats often"})
    EXPECT_CONTAINS(ended.out, text);
  for (const char* text : {"reading the snapshot: ", "are made up", "letting etcd rewrite"})
    EXPECT_CONTAINS(ended.err, text);
  for (const char* row :
       {R"("snapshot-replay","etcd",1,history_passes,)", R"("snapshot-replay","lmdb",1,restore_s,)",
        R"(uncached","lmdb",1,engine_lookups_percent,100,)", R"(space","etcd",1,history_passes,5,)",
        R"(space","lmdb",1,history_passes,5,)", R"(space","lmdb",1,live_mib,)",
        R"(cold","etcd",1,device_read_kib,)"})
    EXPECT_CONTAINS(read_text(out_ + "/results.csv"), row);
  EXPECT_EQ(read_text(out_ + "/results.csv").find(R"(replay","lmdb",1,live_mib,)"), std::string::npos);
  EXPECT_EQ(manifest()["data_profile"][0], json({{"id", "keys"}, {"label", "Keys"}, {"value", 3}}));
  for (const fs::directory_entry& file : fs::recursive_directory_iterator(out_))
    EXPECT_EQ(bench::read_file(file.path()).find("canary"), std::string::npos) << file;
  EXPECT_TRUE(fs::is_empty(work_));
}

TEST_F(CompareSnapshot, RefusesDamageAndNeedsNoHistory) {
  save(kQuorate, true);
  const std::string intact = read_text(file_);
  std::string changed = intact;
  changed[changed.find("canary")] = 'C';
  for (const std::string& bytes : {changed, intact.substr(0, intact.size() / 2), std::string()}) {
    write_text(file_, bytes);
    const Ended refused = compare("--engines=rocksdb");
    EXPECT_EQ(refused.code, 1);
    EXPECT_CONTAINS(refused.err, "cannot use the snapshot");
    EXPECT_TRUE(fs::is_empty(work_) && !fs::exists(out_));
  }
  write_text(file_, intact);
  const Ended ended = compare("--engines=rocksdb --members=3 --workloads=snapshot-replay,snapshot-get");
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  EXPECT_CONTAINS(ended.err, "no history to replay");
  EXPECT_CONTAINS(read_text(out_ + "/results.csv"), R"("snapshot-get","rocksdb",1,restart_s,)");
  EXPECT_CONTAINS(run_bench("compare --workloads=snapshot").err, "needs --from-snapshot");
  EXPECT_EQ(run_bench("snapshot-replay").code, 2);
}

TEST_F(CompareSnapshot, ItsServersListenOnlyInAPrivateDirectory) {
  save(kQuorate, false);
  Process tool(
      command("--engines=lmdb --members=3 --workloads=snapshot-get --duration=10m --from-snapshot=" + file_),
      dir_ / "tool");
  std::vector<fs::path> sockets;
  ASSERT_TRUE(wait_until(kLimit, [&] {
    sockets.clear();
    std::error_code error;  // the servers remove files meanwhile
    for (fs::recursive_directory_iterator entry(work_, error), end; entry != end; entry.increment(error))
      if (entry->is_socket(error)) sockets.push_back(entry->path());
    return sockets.size() == 6;
  })) << tool.err();
  EXPECT_EQ(fs::status(sockets[0].parent_path()).permissions(), fs::perms::owner_all);
  tool.signal(SIGINT);
  EXPECT_EQ(tool.wait(kLimit), 128 + SIGINT);
}

TEST_F(CompareSnapshot, WarnsOfAHistoryThatChangesNothing) {
  const Member member(kQuorate);
  for (const char* words : {"put a v", "put b v", "compaction 3", "del a"})
    ASSERT_EQ(member.ctl(words).code, 0);
  ASSERT_EQ(member.ctl("snapshot save " + file_).code, 0);
  EXPECT_CONTAINS(compare("--engines=lmdb --workloads=snapshot-replay --restart=false").out,
                  "100 % of the revisions deleted keys");
}

// Run by scripts/soak.d/75-engines.
TEST_F(CompareSnapshot, BenchmarkMemoryWithTwoGigabytes) {
  {
    const Member member(kQuorate, "--quota-backend-bytes=8000000000");
    for (const char* keys :
         {"--keys=1500000 --val-size=1000", "--keys=500 --val-size=1000000 --prefix=/large/"})
      ASSERT_EQ(run_bench(format("get --total=1 %s --endpoints=%s", keys, member.url().c_str())).code, 0);
    ASSERT_EQ(
        run({{find_program("etcdctl"), "--endpoints=" + member.url(), "snapshot", "save", file_}}, kLimit)
            .code,
        0);
  }
  ASSERT_GT(fs::file_size(file_), 2'000'000'000u);
  Process tool(
      command("--engines=rocksdb --workloads=snapshot-replay,snapshot-list --from-snapshot=" + file_),
      dir_ / "tool");
  uint64_t peak_kib = 0;
  std::optional<int> code;
  while (!(code = tool.wait(Millis(50)))) {
    const std::string peak =
        bench::field_of(bench::read_file(format("/proc/%d/status", tool.pid())), "VmHWM");
    if (!peak.empty()) peak_kib = std::stoull(peak);
  }
  std::cout << tool.err() << tool.out() << "peak: " << peak_kib / 1024 << " MiB\n";
  EXPECT_EQ(code, 0);
  EXPECT_TRUE(peak_kib > 0 && peak_kib < 512 << 10);
}

TEST_F(Compare, RunsThreeMembersWithOptionsAndTransports) {
  const Ended ended =
      run(command("--members=3 --engines=rocksdb:compression=lz4:open_files=100 --transports=tcp "
                  "--workloads=kubernetes --scale=0.01"),
          kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  EXPECT_CONTAINS(ended.out, "rocksdb:compression=lz4:open_files=100 tcp");
  EXPECT_CONTAINS(ended.out, "Space amplification");
}

TEST_F(Compare, RunsALargeStoreForEachValueOfAFlag) {
  const Ended ended = run(command("--engines=rocksdb --vary=--index-records=off,on --workloads=large-store "
                                  "--scale=0.0002 --duration=200ms --warmup=0"),
                          kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  EXPECT_EQ(manifest()["servers"][1]["flags"].back(), "--index-records=on");
  const std::string csv = read_text(out_ + "/results.csv");
  for (const char* figure :
       {"restart_read_mib", "join_p99_ms", "hashkv_s", "compact_s", "backup_mib", "restore_s"})
    EXPECT_CONTAINS(csv, format("\"large-store\",\"rocksdb index-records=off\",1,%s,", figure));
  EXPECT_EQ(servers(), 0u);
}

TEST_F(Compare, GrowthRunsEveryStepOfAStoresLife) {
  const Ended ended = run_bench(
      "growth --engines=rocksdb --dimensions=leases,watches --scale=0.005 --settle=0 "
      "--work-dir=" +
      work_);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  for (const char* text : {"rocksdb, leases: 100 keys", "\nwatch ", "\nlist ", "\njoin ", "\nkill and start ",
                           "\ndelete ", "\nidle ", "faster than the job: "})
    EXPECT_CONTAINS(ended.out, text);
  EXPECT_TRUE(fs::is_empty(work_));
  EXPECT_EQ(servers(), 0u);
  EXPECT_CONTAINS(run_bench("growth --dimensions=size").err, "unknown dimension 'size'");
}

TEST_F(Compare, ListsAllPodsBesideTheKubernetesMix) {
  Command compare = command("--engines=rocksdb --restart=false --scale=1 --warmup=0");
  compare.argv.emplace_back(
      "--custom=pods=kubernetes --pods=1200 --nodes=10 --watchers=3 --list-interval=1ms --list-streams "
      "--total=2000");
  const Ended ended = run(compare, kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  EXPECT_GE(figure("full_lists"), 2);
  EXPECT_GT(figure("longest_streamed_list_s"), 0);
}

TEST_F(Compare, ReportsEachOfAFewCompactions) {
  Command compare = command("--rounds=1 --engines=rocksdb,lmdb --restart=false --duration=2s --warmup=0s");
  compare.argv.emplace_back(
      "--custom=few=put --key-space-size=10 --clients=4 --compact-interval=400ms --compact-index-delta=1");
  const Ended ended = run(compare, kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  const std::string csv = read_text(out_ + "/results.csv");
  for (const char* row : {R"("rocksdb",1,merge_cpu_s.compaction_1,)", R"("rocksdb",1,p99_ms.compaction_1,)",
                          R"("lmdb",1,disk_mib.compaction_1,)"})
    EXPECT_CONTAINS(csv, row);
  EXPECT_EQ(csv.find(R"("lmdb",1,merge_cpu)"), csv.npos);
  EXPECT_EQ(csv.find("compaction_0"), csv.npos);
}

TEST_F(Compare, CountsTheEventsOfALateWatcherDuringTheLoad) {
  Command compare = command("--engines=rocksdb --restart=false --scale=1 --warmup=0");
  compare.argv.emplace_back(
      "--custom=busy=watch-busy --val-size=100 --late=20 --total=3000 --rate=1000 --clients=4");
  const Ended ended = run(compare, kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  EXPECT_GT(figure("events_during_load_percent"), 0);
  EXPECT_LE(figure("events_during_load_percent"), 100);
}

TEST_F(Compare, ListsByRangeStream) {
  Command compare = command("--engines=rocksdb --restart=false --scale=1 --warmup=0");
  compare.argv.emplace_back("--custom=stream=list --keys=3000 --limit=2500 --stream --total=4 --no-cache");
  const Ended ended = run(compare, kLimit);
  EXPECT_EQ(ended.code, 0) << ended.out << ended.err;
}

TEST_F(Compare, PacesLargePodsAtAShareOfTheFirstServersRate) {
  Command compare = command("--engines=leveldb --members=3 --restart=false --relative-rate=0.5 --scale=1");
  compare.argv.emplace_back(
      "--custom=pods=kubernetes --pods=200 --nodes=1 --pod-size=16000 --total=200 --tls");
  const Ended ended = run(compare, kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  EXPECT_CONTAINS(ended.err, "finding the rate of leveldb in pods");
  EXPECT_NEAR(figure("live_mib") * (1 << 20) / 200, 16000, 1000);
  EXPECT_CONTAINS(run(command("--workloads=put-rate --relative-rate=0.5"), kLimit).err, "has its own");
}

TEST_F(Compare, AServerThatCannotStartStopsItBeforeAnythingIsWritten) {
  const std::pair<std::string, const char*> cases[] = {
      {"--engines=leveldb --quorate-flag=--bogus", "--bogus: there is no such flag"},
      {"--etcd-flag=--bogus --etcd=" + etcd_binary(), "not defined: -bogus"},
      {"--engines=leveldb,none", "none does not start"},
      {"--engines=rocksdb:no_such_option=1", "unknown option 'no_such_option'"},
      {"--engines=leveldb --transports=none", "transport-none"}};
  for (const auto& [words, message] : cases) {
    const Ended ended = run(command(words), kLimit);
    EXPECT_EQ(ended.code, 1) << words;
    EXPECT_CONTAINS(ended.err, message);
    for (const char* noise : {"\"level\"", "sage:", "plugins.toml:", "round 1"})
      EXPECT_EQ(ended.err.find(noise), std::string::npos) << ended.err;
    EXPECT_FALSE(fs::exists(out_));
    EXPECT_TRUE(fs::is_empty(work_));
  }
}

TEST_F(Compare, AFailingRunIsReportedAndTheOthersGoOn) {
  Command compare = command("--engines=leveldb --restart=false --server-flag=--max-request-bytes=10000");
  compare.argv.emplace_back("--custom=large=put --total=1000 --val-size=20000");
  compare.argv.emplace_back("--custom=small=put --total=1000");
  const Ended ended = run(compare, kLimit);
  EXPECT_EQ(ended.code, 1);
  const json workloads = manifest()["workloads"];
  EXPECT_CONTAINS(workloads[0]["runs"][0]["error"].dump(), "too large");
  EXPECT_EQ(workloads[1]["runs"][0]["error"], "");
  EXPECT_CONTAINS(ended.out, "too little to judge disk use");
  EXPECT_CONTAINS(read_text(out_ + "/results.csv"), "\"large\",\"leveldb\",1,failed,1,");
  EXPECT_TRUE(fs::is_empty(work_));
}

TEST_F(Compare, NamesTheErrorOfAPutBesideTheCompaction) {
  write_text(dir_ / "limits.toml", "[[quota]]\nprefix = '/quorate-bench/compaction/'\nkeys = 1\n");
  Command compare =
      command("--engines=leveldb --restart=false --server-flag=--limits-file=" + dir_ / "limits.toml");
  compare.argv.emplace_back("--custom=small=put --total=100");
  EXPECT_EQ(run(compare, kLimit).code, 0);
  const std::string warnings = manifest()["workloads"][0]["runs"][0]["warnings"].dump();
  EXPECT_CONTAINS(warnings, "a put beside the compaction failed");
  EXPECT_CONTAINS(warnings, "quota");
}

TEST_F(Compare, CleansUpAfterCtrlC) {
  Process process(command("--engines=leveldb --workloads=put-rate --duration=10m"), dir_ / "log");
  ASSERT_TRUE(wait_until(kLimit, [&] { return fs::exists(out_) && servers() > 0; })) << process.err();
  process.signal(SIGINT);
  EXPECT_EQ(process.wait(kLimit), 128 + SIGINT);
  EXPECT_EQ(servers(), 0u);
  EXPECT_TRUE(fs::is_empty(work_));
  EXPECT_CONTAINS(manifest()["warnings"].dump(), "interrupted");
}

TEST_F(Compare, RefusesToTouchOtherData) {
  fs::create_directory(out_);
  write_text(out_ + "/report.html", "mine");
  Command custom = command("");
  custom.argv.push_back(format("--custom=x=put --endpoints=127.0.0.1:%d", free_port()));
  const std::pair<Command, const char*> cases[] = {
      {command(""), "is not empty"},
      {command("--server-flag=--data-dir=" + out_), "manages --data-dir itself"},
      {command("--quorate-flag=-wal-dir=" + out_), "manages --wal-dir itself"},
      {command("--workloads=nothing"), "unknown workload 'nothing'"},
      {custom, "put has no flag --endpoints"}};
  for (const auto& [compare, message] : cases) {
    const Ended ended = run(compare, kLimit);
    EXPECT_EQ(ended.code, 2);
    EXPECT_CONTAINS(ended.err, message);
  }
  EXPECT_EQ(read_text(out_ + "/report.html"), "mine");
  EXPECT_TRUE(fs::is_empty(work_));
}

TEST_F(Compare, WarnsOfATmpfs) {
  struct statfs volume {};
  if (statfs("/dev/shm", &volume) != 0 || volume.f_type != TMPFS_MAGIC)
    GTEST_SKIP() << "no tmpfs at /dev/shm";
  const bench::ScratchDirectory memory("/dev/shm");
  // The engine does not exist, so that no data is written to a file system that may be small.
  const Ended ended = run(command("--engines=none --workloads=put --work-dir=" + memory.path()), kLimit);
  EXPECT_CONTAINS(ended.err, "warning: the work directory is on a tmpfs");
  EXPECT_TRUE(fs::is_empty(memory.path()));
}

}  // namespace
}  // namespace quorate::test
