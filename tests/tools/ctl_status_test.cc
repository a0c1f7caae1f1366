// `quoratectl status`, and members given by name.
#include <google/protobuf/util/json_util.h>
#include <gtest/gtest.h>
#include <signal.h>

#include <ctime>
#include <nlohmann/json.hpp>
#include <set>

#include "support/cluster/cluster.h"
#include "support/tls/pki.h"
#include "support/tools/ctl_run.h"
#include "tools/ctl/context.h"
#include "tools/ctl/member_names.h"
#include "tools/ctl/status/metrics.h"
#include "tools/ctl/status/output.h"
#include "tools/ctl/status/read.h"
#include "tools/ctl/status/response.h"
#include "tools/socket.h"

namespace quorate::test {
namespace {

namespace status = ctl::status;
using nlohmann::json;

// ---- Without a server

// Such as "unreachable@3!": the kind, its member, and "!" for an error.
std::vector<std::string> findings_of(const status::Cluster& cluster, int64_t now) {
  std::vector<std::string> words;
  for (const status::Finding& f : status::find_problems(cluster, now))
    words.push_back(f.kind + (f.member == 0 ? "" : "@" + ctl::hex(f.member)) + (f.is_error ? "!" : ""));
  return words;
}

// `given`: a member of findings.json, which has a status.
status::Report report_of(uint64_t id, const json& given) {
  status::Report report{.metrics_error = "refused"};
  if (given.contains("metrics")) {
    std::string page = "etcd_server_id{server_id=\"" + ctl::hex(id) + "\"} 1\n";
    for (const auto& [name, value] : given["metrics"].items()) page += name + " " + value.dump() + "\n";
    report = status::parse_metrics(page);
  }
  etcdserverpb::StatusResponse response;
  EXPECT_TRUE(google::protobuf::util::JsonStringToMessage(given["status"].dump(), &response).ok());
  response.mutable_header()->set_member_id(id);
  status::add_status(response, &report);
  report.read_error = given.value("readError", "");
  return report;
}

TEST(SharedFindings, AreThoseOfTheConsole) {
  const json shared = json::parse(read_text(QUORATE_SOURCE_DIR "/tests/tools/testdata/findings.json"));
  ASSERT_FALSE(shared["cases"].empty());
  for (const json& one : shared["cases"]) {
    status::Cluster cluster;
    std::vector<status::Report> reports;
    for (const json& patch : one["members"]) {
      json given = shared["healthy"];
      given.merge_patch(patch);
      const uint64_t id = cluster.members.size() + 1;
      cluster.members.push_back({.id = id,
                                 .name = given.value("name", ""),
                                 .is_learner = given.value("isLearner", false),
                                 .client_urls = given.value("clientURLs", std::vector<std::string>())});
      if (given.contains("status")) reports.push_back(report_of(id, given));
    }
    status::add_reports(reports, &cluster);
    cluster.has_lasting_rivals = one.value("lasts", false);
    const std::vector<std::string> found = findings_of(cluster, shared["now"]);
    EXPECT_EQ(std::multiset(found.begin(), found.end()), one["findings"].get<std::multiset<std::string>>())
        << one["name"];
  }
}

TEST(StatusError, AFailedLookUpNamesItsCauseAndNotTheResolver) {
  const client::Status status{client::Code::kUnavailable,
                              "DNS resolution failed for db:2379: C-ares status is not ARES_SUCCESS qtype=A "
                              "name=db is_balancer=0: Domain name not found"};
  EXPECT_EQ(ctl::describe(status),
            "context deadline exceeded: DNS resolution failed for db:2379: Domain name not found; check the "
            "host name in --endpoints");
}

TEST(StatusRead, DoesNotTakeADenialForASuccess) {
  const client::Status denied{client::Code::kPermissionDenied, "etcdserver: permission denied"},
      timed_out{client::Code::kUnavailable, "etcdserver: request timed out"};
  const auto read = [](const client::Status& range, const client::Status& barrier) {
    return status::try_read([&](const char*, const google::protobuf::Message& request, auto&) {
      const auto* list = dynamic_cast<const etcdserverpb::MemberListRequest*>(&request);
      if (list == nullptr) return range;
      return list->linearizable() ? barrier : client::Status();
    });
  };
  EXPECT_TRUE(read(denied, {}).ok());
  EXPECT_EQ(read(denied, timed_out).message, timed_out.message);
  EXPECT_EQ(read(timed_out, {}).message, timed_out.message);
}

class Findings : public testing::Test {
 protected:
  static constexpr int64_t kNow = 1'800'000'000, kDay = 86400;

  // Three healthy members, of which n1 leads.
  Findings() {
    for (uint64_t id = 1; id <= 3; ++id) {
      const std::string name = "n" + std::to_string(id);
      cluster_.members.push_back({.id = id, .name = name, .client_urls = {"http://" + name + ":1"}});
      reports_.push_back({.endpoint = "http://" + name + ":1",
                          .id = id,
                          .cluster_id = cluster_.id,
                          .leader = 1,
                          .term = 2,
                          .has_leader = true,
                          .is_leader = id == 1,
                          .committed = 9000,
                          .applied = 9000,
                          .quorate_version = "1.0.0",
                          .used = 10,
                          .quota = 100});
    }
  }

  status::Cluster inspected() const {
    status::Cluster cluster = cluster_;
    status::add_reports(reports_, &cluster);
    return cluster;
  }
  std::string found() const { return quorate::join(findings_of(inspected(), kNow), " "); }
  std::string text() const { return status::to_text(inspected(), status::find_problems(inspected(), kNow)); }

  status::Cluster cluster_{.id = 7};
  std::vector<status::Report> reports_;
};

TEST_F(Findings, NameTheLeaderOfTheLatestTerm) {
  for (const size_t i : {1, 2}) {
    reports_[i].term = 3;
    reports_[i].leader = 2;
  }
  EXPECT_EQ(status::leader_of(inspected()), 2u);
  EXPECT_EQ(found(), "old-leader@1");
}

TEST_F(Findings, CoverUnfinishedChanges) {
  reports_[1].quorate_version = "1.1.0";
  EXPECT_PRED2(has, text(), "different versions: 1.0.0 on n1, n3; 1.1.0 on n2.");
  cluster_.members.push_back({.id = 4, .is_learner = true});
  EXPECT_EQ(found(), "not-started@4 versions");
  cluster_.members.back().is_learner = false;
  EXPECT_EQ(found(), "not-started@4! no-spare even-size versions");
}

TEST_F(Findings, ListVersionsFromOldToNew) {
  reports_[0].quorate_version = "0.10.0";
  reports_[1].quorate_version = "0.9.0";
  EXPECT_PRED2(has, text(), "different versions: 0.9.0 on n2; 0.10.0 on n1; 1.0.0 on n3.");
}

TEST_F(Findings, AMemberOfAnotherClusterDoesNotCountAsUp) {
  reports_[2].cluster_id = 8;
  EXPECT_EQ(found(), "unreachable@3! stranger! no-spare");
}

TEST_F(Findings, ShowAServersTextAsText) {
  cluster_.members[0].name = "a\x1b[2J\nb\xff";
  status::add_status_error("disk\x1b[2J", &reports_[0]);
  status::add_status_error("memberID:2  alarm:CORRUPT ", &reports_[0]);
  EXPECT_EQ(found(), "alarm! member-error@1!");
  EXPECT_PRED2(has, text(), "The alarm CORRUPT is active for n2.");
  EXPECT_FALSE(has(text(), "\x1b") || has(text(), "\nb")) << text();
  EXPECT_TRUE(json::accept(status::to_json(inspected(), status::find_problems(inspected(), kNow))));
}

TEST(StatusMetrics, SurviveACutAtEveryByte) {
  const std::string page = R"(# TYPE etcd_server_id gauge
etcd_server_id{server_id="1f"} 1
etcd_server_quota_backend_bytes 2.147483648e+09
quorate_quota_used_bytes NaN
quorate_certificate_expiry_timestamp_seconds{path="/a"} 9
quorate_certificate_expiry_timestamp_seconds{use="x",path="/b,\"}"} 5
)";
  for (size_t size = 0; size < page.size(); ++size) {
    const uint64_t id = status::parse_metrics(page.substr(0, size)).id;
    EXPECT_TRUE(id == 0 || id == 0x1f) << size;
  }
  const status::Report report = status::parse_metrics(page);
  EXPECT_EQ(report.id, 0x1fu);
  EXPECT_EQ(report.quota, 1u << 31);
  EXPECT_EQ(report.used, 0u);
  EXPECT_EQ(status::earliest_of(report.tls.expiries).value_or(status::Expiry()).file, "/b,\"}");
}

TEST(MemberNames, AnIdComesBeforeAName) {
  etcdserverpb::MemberListResponse list;
  for (const auto& [id, name] :
       {std::pair(0xa, "db1"), {0xb, "a"}, {0xc, "twin"}, {0xd, "twin"}, {0xe, ""}}) {
    list.add_members()->set_id(id);
    list.mutable_members()->rbegin()->set_name(name);
  }
  const auto find = [&](const char* text) -> std::string {
    try {
      return ctl::hex(ctl::find_member(list, text));
    } catch (const ctl::Failure& failure) {
      return failure.what();
    }
  };
  EXPECT_EQ(find("a"), "a");
  EXPECT_EQ(find("db1"), "a");
  EXPECT_EQ(find("77"), "77");
  EXPECT_EQ(find("twin"), "several members are named \"twin\"; give one of their IDs: c, d");
  EXPECT_PRED2(has, find(""), "a member that has not started has only its ID: e");
  EXPECT_PRED2(has, find("n9"), "no member is named \"n9\"; the names are \"db1\", \"a\"");
}

// ---- With servers

// Waits for the findings of these kinds, and returns the JSON output.
json await_status(const std::string& endpoint, const std::string& kinds, const std::string& flags = "") {
  json output;
  Ended ended;
  const bool is_found = wait_until(kWait, [&] {
    ended = run(command_for(endpoint, "status -w json " + flags));
    if (!json::accept(ended.out)) return false;
    output = json::parse(ended.out);
    std::vector<std::string> found;
    for (const json& finding : output["findings"]) found.push_back(finding["kind"]);
    return quorate::join(found, " ") == kinds;
  });
  EXPECT_TRUE(is_found) << "expected \"" << kinds << "\": " << outcome(ended);
  EXPECT_EQ(ended.code, has(ended.out, R"("severity":"error")") ? 1 : 0);
  return output;
}

ServerSetup quick(const std::string& engine = "storage-memory") {
  return {{"--bcrypt-cost=4", "--election-timeout=500", "--heartbeat-interval=50"}, engine};
}

// One field of all members.
std::string column(json& output, const char* field) {
  std::vector<std::string> values;
  for (json& member : output["members"])
    values.push_back(member[field].is_string() ? member[field].get<std::string>() : member[field].dump());
  return quorate::join(values, " ");
}

TEST(Status, ShowsAClusterFromOneEndpointWhileItsMembersFail) {
  Cluster cluster(quorate(), {quick("storage-rocksdb"), quick("storage-lmdb"), quick()});
  ASSERT_TRUE(cluster.start()) << cluster.log();
  ASSERT_EQ(cluster.move_leader(1), "");
  ASSERT_TRUE(cluster.caught_up());
  const std::string endpoint = cluster[0].endpoint();
  json output = await_status(endpoint, "");
  EXPECT_EQ(column(output, "name"), "infra1 infra2 infra3");
  EXPECT_EQ(column(output, "role"), "follower leader follower");
  EXPECT_EQ(column(output, "engine"), "rocksdb lmdb memory");
  EXPECT_EQ(column(output, "lag"), "0 0 0");
  EXPECT_EQ(output["leader"], ctl::hex(cluster.id(1)));
  EXPECT_PRED2(has, outcome(endpoint, "version"),
               ": " + output["members"][2].value("quorateVersion", "") + "\n");
  EXPECT_PRED2(has, outcome(endpoint, "status"), "\nNothing needs attention.\n");
  EXPECT_PRED2(has, outcome(endpoint, "status"), ": auth-tls 1.0.0, storage-lmdb 1.0.0, transport-grpc");

  cluster[2].kill9();
  output = await_status(endpoint, "unreachable no-spare", "--command-timeout=1s");
  EXPECT_EQ(column(output, "state"), "up up unreachable");
  cluster[1].kill9();
  output = await_status(endpoint, "no-leader unreachable unreachable", "--command-timeout=1s");
  EXPECT_TRUE(output["leader"].is_null());
  cluster[0].kill9();
  EXPECT_PRED2(has, outcome(endpoint, "status --command-timeout=300ms"), "1 Error: ");
}

// As behind one published port: the other members advertise addresses that lead nowhere from here.
TEST(Status, TakesALinearizableReadAsProofOfAQuorum) {
  status::Cluster cluster;
  for (const uint64_t id : {1, 2, 3})
    cluster.members.push_back({.id = id, .name = "n", .client_urls = {"http://n:1"}});
  status::Report report = report_of(1, json::parse(R"({"metrics": {}, "status": {"leader": "2"}})"));
  report.has_read = true;
  status::add_reports({report}, &cluster);
  EXPECT_EQ(findings_of(cluster, 0), (std::vector<std::string>{"not-checked@2", "not-checked@3"}));
}

TEST(Status, ReportsAReadThatHangs) {
  // The first member leads at once, and takes this long to notice that it has no quorum.
  const ServerSetup setup{{"--election-timeout=50000", "--strict-reconfig-check=false"}, "storage-memory"};
  Cluster cluster(quorate(), {setup});
  ASSERT_TRUE(cluster.start()) << cluster.log();
  ASSERT_EQ(cluster.add(setup), "");
  const std::string endpoint = cluster[0].endpoint();
  await_status(endpoint, "even-size");
  cluster[1].process().signal(SIGSTOP);
  json output = await_status(endpoint, "no-quorum read-failed unreachable even-size", "--command-timeout=1s");
  EXPECT_EQ(output["findings"][1]["member"], ctl::hex(cluster.id(0)));
  cluster[1].process().signal(SIGCONT);
  await_status(endpoint, "even-size");
}

// The rule for history relies on what these metrics mean, and on which of them survive a restart.
TEST(Status, ReadsTheHistoryOfQuorateAndEtcd) {
  for (const ServerKind* kind : {&quorate(), &etcd_34(), &etcd_371()}) {
    if (kind->binary.empty()) continue;
    SCOPED_TRACE(kind->label);
    const int64_t earliest = std::time(nullptr) - 60;
    Server server(*kind, quick(""));
    ASSERT_TRUE(server.start()) << server.log();
    const auto history = [&] { return status::fetch_metrics(server.endpoint(), {}).history; };
    for (const char* line : {"put a 1", "put a 2"}) ASSERT_EQ(outcome(server.endpoint(), line), "0 OK\n");
    EXPECT_TRUE(wait_until(kWait, [&] { return history().revision == 3 && history().keys == 1; }));
    EXPECT_EQ(history().compacted, 0u);
    EXPECT_GT(history().start_unix_s, earliest);
    EXPECT_EQ(history().compacts_itself, kind->ours ? std::optional(false) : std::nullopt);
    ASSERT_EQ(run(command_for(server.endpoint(), "compaction --physical 3")).code, 0);
    if (kind != &etcd_34()) {
      EXPECT_TRUE(wait_until(kWait, [&] { return history().compaction_unix_s > earliest; }));
    }
    server.stop();
    ASSERT_TRUE(server.start()) << server.log();
    EXPECT_TRUE(wait_until(kWait, [&] { return history().compacted == 3; }));
  }
}

TEST(Status, ShowsTheQuotaAndItsAlarm) {
  ServerSetup setup = quick();
  setup.flags.emplace_back("--quota-backend-bytes=200000");
  Server server(quorate(), setup);
  ASSERT_TRUE(server.start()) << server.log();
  const std::string put = "put a " + std::string(15000, 'x');
  ASSERT_TRUE(wait_until(kWait, [&] { return has(outcome(server.endpoint(), put), "space exceeded"); }));
  json output = await_status(server.endpoint(), "alarm quota");
  EXPECT_EQ(column(output, "alarms"), R"(["NOSPACE"])");
  EXPECT_EQ(column(output, "quotaBytes"), "200000");
}

TEST(Status, WarnsBeforeAClientWaitsForAConnection) {
  const std::string metrics_url = "http://" + unused_endpoint();
  Server server(quorate(), {.flags = {"--listen-metrics-urls=" + metrics_url},
                            .launcher = {find_program("prlimit"), "--nofile=1024:1024"}});
  ASSERT_TRUE(server.start()) << server.log();
  const std::string endpoint = server.endpoint();
  const auto metrics = [&] { return status::fetch_metrics(metrics_url, {}); };
  std::vector<Socket> clients;
  const auto connect = [&]() -> const Socket& {
    clients.push_back(Socket::connect(std::stoi(endpoint.substr(endpoint.rfind(':') + 1))));
    clients.back().send("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + std::string("\0\0\0\4\0\0\0\0\0", 9));
    return clients.back();
  };
  const auto grow_to = [&](size_t count) {
    while (clients.size() < count) ASSERT_EQ(connect().receive(1).size(), 1u) << clients.size();
    ASSERT_TRUE(wait_until(kWait, [&] { return metrics().connections == count; }));
  };
  ASSERT_EQ(metrics().connection_limit, 256u);
  ASSERT_NO_FATAL_FAILURE(grow_to(180));
  await_status(endpoint, "");
  ASSERT_NO_FATAL_FAILURE(grow_to(205));
  EXPECT_PRED2(has, await_status(endpoint, "connections").dump(), "new ones wait at 256");

  // The reported limit is exact: the next client waits until another leaves.
  ASSERT_NO_FATAL_FAILURE(grow_to(256));
  const Socket& waiting = connect();
  EXPECT_EQ(metrics().connections, 256u);
  EXPECT_FALSE(waiting.is_ready(POLLIN, Millis(100)));
  clients.front().close();
  EXPECT_EQ(waiting.receive(1).size(), 1u);
  clients.clear();
  await_status(endpoint, "");
}

TEST(Status, ShowsTheCertificateThatExpiresFirst) {
  const TempDir dir;
  const Credential ca = Credential::authority("ca");
  const std::string trusted = ca.write(dir / "ca") + ".crt", client = ca.issue().write(dir / "client");
  const int64_t earliest = std::time(nullptr) + int64_t{3} * 86400;
  const std::string own = ca.issue({.from_days = -300, .until_days = 3}).write(dir / "own"),
                    url = "https://" + unused_endpoint();
  Server server(quorate(), {{"--listen-client-urls=" + url, "--advertise-client-urls=" + url,
                             "--cert-file=" + own + ".crt", "--key-file=" + own + ".key",
                             "--trusted-ca-file=" + trusted},
                            "storage-memory"});
  ASSERT_TRUE(server.start()) << server.log();
  json output = await_status(url, "certificate",
                             "--cacert=" + trusted + " --cert=" + client + ".crt --key=" + client + ".key");
  EXPECT_GE(column(output, "certificateExpiry"), utc_time(earliest));
  EXPECT_LT(column(output, "certificateExpiry"), utc_time(earliest + 3600));
  EXPECT_EQ(column(output, "engine"), "memory");
}

TEST(Status, LogsInOnceForAllMembers) {
  Cluster cluster(quorate(), {quick(), quick()});
  ASSERT_TRUE(cluster.start()) << cluster.log();
  const std::string endpoint = cluster[0].endpoint();
  for (const char* line : {"user add root:pw", "user grant-role root root", "auth enable"})
    ASSERT_EQ(run(command_for(endpoint, line)).code, 0) << line;
  json output = await_status(endpoint, "even-size", "--user=root:pw");
  EXPECT_EQ(column(output, "state"), "up up");
  ASSERT_EQ(run(command_for(endpoint, "--user=root:pw user add reads-nothing:pw")).code, 0);
  await_status(endpoint, "even-size", "--user=reads-nothing:pw");
  const TempDir folder;
  for (const char* text : {"pw\n", "pw \n"}) {
    write_text(folder / "password", text);
    EXPECT_PRED2(has, outcome(endpoint, "status -wjson --user=root --password-file=" + folder / "password"),
                 "even-size");
  }
  EXPECT_PRED2(has, outcome(endpoint, "status --user=root:wrong"),
               "2 Error: etcdserver: authentication failed");
  EXPECT_PRED2(has, outcome(endpoint, "status"), "log in with --user");
  // Nobody can log in without a quorum, so the metrics have to do.
  cluster[1].kill9();
  output = await_status(endpoint, "no-member-list no-leader", "--user=root:pw --command-timeout=1s");
  EXPECT_EQ(column(output, "engine"), "memory");
}

TEST(Status, ShowsWhatItCanOfEtcd) {
  if (etcd_34().binary.empty()) GTEST_SKIP() << "no etcd 3.4 on PATH (QUORATE_ETCD)";
  Server server(etcd_34(), quick(""));
  ASSERT_TRUE(server.start()) << server.log();
  json output = await_status(server.endpoint(), "");
  EXPECT_EQ(column(output, "role") + " " + column(output, "engine"), "leader bbolt");
  EXPECT_EQ(column(output, "quorateVersion"), "null");
  EXPECT_EQ(column(output, "quotaBytes"), "2147483648");
  EXPECT_PRED2(has, outcome(server.endpoint(), "status"), "etcd 3.4.");
}

TEST(Learners, ACompactionEndsIfOnlyALearnerAnswers) {
  ServerSetup setup = quick();
  setup.flags.emplace_back("--strict-reconfig-check=false");
  Cluster cluster(quorate(), {setup});
  ASSERT_TRUE(cluster.start()) << cluster.log();
  ASSERT_EQ(cluster.add(setup, true), "");
  await_status(cluster[0].endpoint(), "learner");
  const std::string endpoints = cluster[1].endpoint() + ",127.0.0.1:" + std::to_string(free_port());
  EXPECT_EQ(run(command_for(endpoints, "compaction --physical 1"), kWait).code, 1);

  // Without credentials, the learner does not say that it is one.
  for (const char* line : {"user add root:pw", "user grant-role root root", "auth enable"})
    ASSERT_EQ(run(command_for(cluster[0].endpoint(), line)).code, 0) << line;
  ASSERT_TRUE(wait_until(
      kWait, [&] { return run(command_for(cluster[1].endpoint(), "endpoint status")).code != 0; }));
  EXPECT_EQ(run(command_for(endpoints, "compaction 1"), kWait).code, 1);
}

TEST(MemberNames, PromoteMoveLeaderAndRemoveTakeThem) {
  ServerSetup setup = quick();
  setup.flags.emplace_back("--strict-reconfig-check=false");
  Cluster cluster(quorate(), {setup});
  ASSERT_TRUE(cluster.start()) << cluster.log();
  ASSERT_EQ(cluster.add(setup, true), "");
  const std::string first = cluster[0].endpoint(), old_id = ctl::hex(cluster.id(0));
  json output = await_status(first, "learner");
  EXPECT_EQ(column(output, "role"), "leader learner");
  EXPECT_EQ(outcome(first, "member remove infra3").substr(0, 39),
            "128 Error: no member is named \"infra3\";");
  ASSERT_TRUE(
      wait_until(kWait, [&] { return has(outcome(first, "member promote infra2"), " promoted in "); }));
  ASSERT_TRUE(cluster.caught_up());
  EXPECT_PRED2(has, outcome(first, "move-leader infra2"), "to " + ctl::hex(cluster.id(1)) + "\n");
  EXPECT_PRED2(has, outcome(cluster[1].endpoint(), "member remove infra1"), old_id + " removed from ");
  output = await_status(cluster[1].endpoint(), "");
  EXPECT_EQ(column(output, "name"), "infra2");
}

}  // namespace
}  // namespace quorate::test
