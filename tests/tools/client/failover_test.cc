// Lost responses, lost connections and lost members.
#include <future>
#include <set>

#include "rpc.pb.h"
#include "tools/client/fixture.h"

namespace quorate::client {
namespace {

using namespace std::chrono_literals;
using Mode = Relay::Mode;

class Failover : public ServerTest {};
INSTANTIATE_TEST_SUITE_P(On, Failover, testing::ValuesIn(ServerTest::servers()), ServerTest::name);

int64_t version(const Client& client, const std::string& key) {
  const Response response = must(client.get(key));
  return response.kvs.empty() ? 0 : response.kvs[0].version;
}

int64_t count(const Client& client, const std::string& prefix) {
  return must(client.get(KeyRange::prefix(prefix), {.count_only = true})).count;
}

uint64_t serving_member(const Client& client) {
  etcdserverpb::RangeRequest request;
  request.set_key("k");
  etcdserverpb::RangeResponse response;
  const Status status = client.connection()->call("/etcdserverpb.KV/Range", request, response);
  EXPECT_TRUE(status.ok()) << status.to_string();
  return response.header().member_id();
}

TEST(Retry, WriteWithLostResponseIsNotRepeated) {
  const Members server(quorate_binary(), 1);
  Relay relay(server.port()), spare(server.port(), Mode::kRefuse);
  const Client direct = client_for(server.endpoints()),
               client = client_for({relay.endpoint(), spare.endpoint()});
  relay.set(Mode::kDropResponses);
  auto put = std::async(std::launch::async, [&] { return client.put("k", "v").status(); });
  ASSERT_TRUE(eventually([&] { return version(direct, "k") == 1; }));
  spare.set(Mode::kForward);
  relay.set(Mode::kRefuse);
  const Status status = put.get();
  EXPECT_TRUE(status.outcome_unknown) << status.to_string();
  EXPECT_EQ(status.endpoint, relay.endpoint());
  EXPECT_EQ(version(client, "k"), 1);
}

TEST(Retry, ReadLeavesAMemberThatHangsAndWritesAvoidIt) {
  const Members server(quorate_binary(), 1);
  Relay hung(server.port());
  const Client client = client_for({hung.endpoint(), server.endpoint()});
  ASSERT_OK(client.connection()->wait_connected({.endpoint = hung.endpoint()}));
  ASSERT_OK(client.connection()->wait_connected({.endpoint = server.endpoint()}));
  hung.set(Mode::kHoldRequests);
  for (int i = 0; i < 2; ++i) ASSERT_OK(client.get("k", {}, {.timeout = 4s}));
  for (int i = 0; i < 4; ++i) ASSERT_OK(client.put("k", "v", {}, {.timeout = 10s}));

  hung.set(Mode::kForward);
  EXPECT_TRUE(eventually([&] { return client.put("", "refused").status().endpoint == hung.endpoint(); }));
}

TEST(Retry, LockSurvivesALostResponse) {
  const Members server(quorate_binary(), 1);
  Relay relay(server.port());
  const Client direct = client_for(server.endpoints());
  const Session session = must(Session::open(client_for({relay.endpoint()})));
  relay.set(Mode::kDropResponses);
  auto pending = std::async(std::launch::async, [&] { return Lock::acquire(session, "l", {kLimit}); });
  ASSERT_TRUE(eventually([&] { return count(direct, "l/") == 1; }));
  relay.set(Mode::kRefuse);
  relay.set(Mode::kForward);
  Lock lock = must(pending.get());
  EXPECT_TRUE(must(direct.txn({{lock.held()}})).succeeded);
  ASSERT_OK(lock.release());
  EXPECT_EQ(count(direct, "l/"), 0);
}

TEST(Retry, SessionRemovesTheKeyOfAnUnconfirmedLock) {
  const Members server(quorate_binary(), 1);
  Relay relay(server.port());
  const Client direct = client_for(server.endpoints());
  const Session session = must(Session::open(client_for({relay.endpoint()}), 9s));
  relay.set(Mode::kDropResponses);
  std::stop_source stop;
  auto pending = std::async(std::launch::async, [&] {
    return Lock::acquire(session, "l", {kLimit, stop.get_token()});
  });
  ASSERT_TRUE(eventually([&] { return count(direct, "l/") == 1; }));
  stop.request_stop();
  EXPECT_EQ(pending.get().status().code, Code::kCanceled);
  relay.set(Mode::kRefuse);
  relay.set(Mode::kForward);
  ASSERT_TRUE(eventually([&] { return count(direct, "l/") == 0; }));
  ASSERT_OK(direct.lease_info(session.lease()));
}

TEST(Retry, HolderThatIsCutOffLearnsOfTheLoss) {
  const Members server(quorate_binary(), 1);
  Relay relay(server.port());
  const Session session = must(Session::open(client_for({relay.endpoint()}), 2s));
  const Lock lock = must(Lock::acquire(session, "l"));
  // The lease is kept alive from elsewhere, so only the holder's own clock can tell it.
  const Session keeper = must(Session::adopt(client_for(server.endpoints()), session.lease()));
  relay.set(Mode::kHoldRequests);
  ASSERT_TRUE(eventually([&] { return lock.lost().stop_requested(); }));
  EXPECT_TRUE(session.status().message.starts_with("the lease was not renewed")) << session.status().message;
}

TEST(Retry, WatchLeavesASilentMember) {
  const Members server(quorate_binary(), 1);
  Relay silent(server.port()), spare(server.port(), Mode::kRefuse);
  Options options = options_for({silent.endpoint(), spare.endpoint()});
  options.keepalive_time = options.keepalive_timeout = 500ms;
  Watch watch = must(must(Client::connect(options)).watch("k", {}, {kLimit}));
  silent.set(Mode::kDropResponses);
  spare.set(Mode::kForward);
  ASSERT_OK(client_for(server.endpoints()).put("k", "v"));
  EXPECT_EQ(must(watch.next()).events.at(0).kv.value, "v");
}

TEST_P(Failover, WatchResumesAndReportsCompaction) {
  const Members server(binary(), 1);
  Relay relay(server.port());
  const Client direct = client_for(server.endpoints());
  ASSERT_OK(direct.put("k", "before the watch"));
  Watch watch = must(client_for({relay.endpoint()}).watch("k", {}, {kLimit}));
  for (int64_t expected = 2; expected < 5; ++expected) {
    relay.set(Mode::kRefuse);
    ASSERT_OK(direct.put("k", "v"));
    relay.set(Mode::kForward);
    const WatchBatch batch = must(watch.next());
    ASSERT_EQ(batch.events.size(), 1u);
    EXPECT_EQ(batch.events[0].kv.version, expected);
  }

  relay.set(Mode::kRefuse);
  ASSERT_OK(direct.put("k", "compacted"));
  const Revision newest = must(direct.put("k", "v")).revision;
  ASSERT_OK(direct.compact(newest));
  relay.set(Mode::kForward);
  EXPECT_EQ(watch.next().status().code, Code::kOutOfRange);
  EXPECT_EQ(watch.compact_revision(), newest);
  EXPECT_EQ(watch.next().status().code, Code::kOutOfRange);
}

// A second cluster at the same revision stands in for the majority side of a partition.
TEST_P(Failover, MemberWithoutQuorumIsLeft) {
  Members minority(binary(), 2, {"--election-timeout=200"});
  const Members majority(binary(), 1);
  Relay relay(majority.port(), Mode::kRefuse);
  const Client client = client_for({minority.endpoint(0), relay.endpoint()});
  Watch watch = must(client.watch("k", {}, {kLimit}));
  relay.set(Mode::kForward);
  minority.process(1).kill();
  ASSERT_OK(client_for(majority.endpoints()).put("k", "v"));
  EXPECT_EQ(must(watch.next()).events.at(0).kv.version, 1);

  const Client fresh = client_for({minority.endpoint(0), relay.endpoint()});
  for (int i = 0; i < 4; ++i) ASSERT_OK(fresh.put("k", "v"));
  EXPECT_EQ(version(fresh, "k"), 5);

  const Client stuck = client_for({minority.endpoint(0)});
  Status refused;
  EXPECT_TRUE(eventually([&] {
    refused = stuck.put("k", "v", {}, {.timeout = 200ms}).status();
    return refused.message == "etcdserver: no leader";
  }));
  EXPECT_FALSE(refused.outcome_unknown);
  ASSERT_OK(stuck.get("k", {.serializable = true}));
}

TEST_P(Failover, EverythingSurvivesALeaderKill) {
  Members cluster(binary(), 3);
  const Client client = client_for(cluster.endpoints());
  std::set<uint64_t> used;
  EXPECT_TRUE(eventually([&] { return used.insert(serving_member(client)), used.size() == 3; }));
  const Session session = must(Session::open(client, 15s));
  const Lock lock = must(Lock::acquire(session, "l"));
  std::vector<Watch> watches;
  watches.reserve(3);
  for (int i = 0; i < 3; ++i) watches.push_back(must(client.watch(KeyRange::prefix("k/"), {}, {kLimit})));

  const size_t leader = cluster.leader();
  std::atomic<int> written = 0;
  std::map<std::string, Status> outcomes;
  std::jthread writer([&](const std::stop_token& stop) {
    for (int i = 0; !stop.stop_requested(); ++i) {
      const std::string key = "k/" + std::to_string(i);
      outcomes[key] = client.put(key, "v", {}, {.timeout = 1s}).status();
      if (outcomes[key].ok()) ++written;
    }
  });
  ASSERT_TRUE(eventually([&] { return written >= 20; }));
  cluster.process(leader).kill();
  const int before = written;
  ASSERT_TRUE(eventually([&] { return written >= before + 20; }));
  writer = {};

  const Response stored = must(client.get(KeyRange::prefix("k/"), {.sort_by = SortBy::kModRevision}));
  std::vector<std::string> keys;
  for (const KeyValue& kv : stored.kvs) {
    keys.push_back(kv.key);
    EXPECT_EQ(kv.version, 1) << kv.key;
    EXPECT_TRUE(outcomes[kv.key].ok() || outcomes[kv.key].outcome_unknown) << outcomes[kv.key].to_string();
    outcomes.erase(kv.key);
  }
  for (const auto& [key, status] : outcomes) EXPECT_FALSE(status.ok()) << key << " was lost";
  for (Watch& watch : watches) {
    std::vector<std::string> seen;
    while (seen.size() < keys.size()) {
      const WatchBatch batch = must(watch.next());
      for (const Event& event : batch.events) seen.push_back(event.kv.key);
    }
    seen.resize(keys.size());  // a write with an unknown outcome may have followed
    EXPECT_EQ(seen, keys);
  }
  EXPECT_FALSE(lock.lost().stop_requested());
  EXPECT_TRUE(must(client.txn({{lock.held()}})).succeeded);
}

}  // namespace
}  // namespace quorate::client
