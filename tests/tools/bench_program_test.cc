// The load commands of quorate-bench as its users run them. The tests assert on output, never on speed.
#include "bench_program.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <csignal>
#include <thread>

#include "client/socket.h"

namespace quorate::test::bench_program {
namespace {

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

}  // namespace
}  // namespace quorate::test::bench_program
