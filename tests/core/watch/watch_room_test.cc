// What else a client reads over the connection of its watches.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>

#include "core/watch/watch_client.h"
#include "support/fake_connection.h"

namespace quorate::test {
namespace {

constexpr uint64_t kSecond = 1'000'000'000;

class WatchRoom : public testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(rig_.start().ok()); }
  void put(std::string_view key, std::string_view value) {
    rig_.call("/etcdserverpb.KV/Put", api::PutRequest{.key = key, .value = value});
  }

  NodeRig rig_{"memory", 3};
  plugin::Ref<FakeConnection> connection_ = plugin::make<FakeConnection>();
};

// A client may have 100,000 watches on the connection that it reads over.
TEST_F(WatchRoom, WatchesDoNotTakeTheRoomOfAnswers) {
  connection_->set_budget(64 << 10);
  WatchClient many(rig_, connection_.get());
  while (connection_->charged() < 60 << 10) many.create({.key = "a"});
  ASSERT_FALSE(many.call().ended) << many.call().text;
  EXPECT_EQ(connection_->kept(), connection_->charged());
  put("k", std::string(1000, 'v'));
  auto call = rig_.open("/etcdserverpb.KV/Range", {}, 0, connection_.get());
  call->send(api::RangeRequest{.key = "k"});
  rig_.executor.advance(kSecond);
  EXPECT_TRUE(call->ok()) << call->text;
  many.call().cancel();
  rig_.executor.run_until_idle();
  EXPECT_EQ(connection_->kept(), 0);
}

TEST_F(WatchRoom, EventsWaitUntilOtherStreamsWereRead) {
  constexpr int64_t kBudget = 24 << 20;
  connection_->set_budget(kBudget);
  WatchClient client(rig_, connection_.get());
  for (const char* key : {"a", "b"}) {
    client.create({.key = key});
    EXPECT_TRUE(client.take().created);
  }
  connection_->charge(kBudget);
  for (const char* value : {"1", "2"}) {
    put("a", value);
    put("b", value);
    client.ask_progress();
    rig_.executor.advance(10 * kSecond);
    EXPECT_FALSE(client.has_response());
  }
  connection_->charge(-kBudget);
  put("b", "3");
  rig_.executor.advance(kSecond);
  std::string of_a, of_b;
  while (client.has_response()) {
    const auto response = client.take();
    for (const api::Event& event : response.events) (response.watch_id == 0 ? of_a : of_b) += event.kv->value;
  }
  EXPECT_EQ(of_a, "12");
  EXPECT_EQ(of_b, "123");
}

// 4 MiB is the default receive limit of gRPC clients.
TEST(WatchResponses, RevisionsAreNotJoinedBeyondFourMiB) {
  NodeRig rig("memory", 3);
  rig.options.max_request_bytes = 32u << 20;
  ASSERT_TRUE(rig.start().ok());
  WatchClient client(rig);
  const std::string value(280'000, 'v');  // with the previous values, the fourth revision crosses the limit
  rig.put("a", value);
  const int64_t first = rig.put("b", value) + 1;
  for (bool fragment : {false, true})
    client.create({.key = "a", .range_end = "c", .prev_kv = true, .fragment = fragment});
  // Each revision has two events, and all of them are applied in one loop iteration.
  const api::PutRequest puts[] = {{.key = "a", .value = value}, {.key = "b", .value = value}};
  wire::Arena arena;
  api::TxnRequest txn;
  for (const api::PutRequest& put : puts) {
    api::RequestOp op;
    op.set_request_put(&put);
    txn.success.push_back(arena, op);
  }
  constexpr int64_t kRevisions = 16;
  std::vector<plugin::Ref<ClientCall>> calls;
  for (int64_t i = 0; i < kRevisions; ++i) calls.push_back(rig.call("/etcdserverpb.KV/Txn", txn, false));
  std::map<int64_t, int64_t> events;  // by watcher
  const auto read_all = [&] {
    for (int round = 0; round < 100; ++round) {
      rig.executor.advance(kSecond / 10);
      while (client.has_response()) {
        const auto r = client.take();
        EXPECT_LE(client.response_bytes(), 4u << 20);
        for (const api::Event& e : r.events) EXPECT_EQ(e.kv->mod_revision, first + events[r.watch_id]++ / 2);
        EXPECT_TRUE(r.fragment || events[r.watch_id] % 2 == 0) << "a revision is split";
        EXPECT_TRUE(!r.fragment || r.watch_id == 1);
      }
      client.read_on();
    }
  };
  read_all();
  // These catch up: from history, and from the events that are still in memory.
  for (bool previous : {true, false})
    client.create({.key = "a", .range_end = "c", .start_revision = first, .prev_kv = previous});
  read_all();
  ASSERT_EQ(events.size(), 4u);
  for (const auto& [id, count] : events) EXPECT_EQ(count, 2 * kRevisions) << id;
}

// The header revisions of the responses with which a watcher catches up with so many puts of 20 KB. The store
// is one revision further.
std::vector<int64_t> catch_up_headers(int64_t puts) {
  NodeRig rig("memory", 3);
  EXPECT_TRUE(rig.start().ok());
  for (int64_t i = 0; i < puts; ++i) rig.put("k", std::string(20'000, 'v'));
  rig.put("other", "v");
  WatchClient client(rig);
  client.create({.key = "k", .start_revision = 2});
  EXPECT_TRUE(client.take().created);
  std::vector<int64_t> headers;
  int64_t next = 2;
  for (int round = 0; round < 100; ++round) {
    rig.executor.advance(kSecond / 10);
    while (client.has_response()) {
      const auto r = client.take();
      EXPECT_LE(client.response_bytes(), 4u << 20);
      for (const api::Event& e : r.events) EXPECT_EQ(e.kv->mod_revision, next++);
      EXPECT_EQ(r.header->revision, next == puts + 2 ? next : next - 1);
      headers.push_back(r.header->revision);
    }
    client.read_on();
  }
  EXPECT_EQ(next, puts + 2);
  return headers;
}

// APISIX takes a header revision that does not rise for a restart of the server.
TEST(WatchResponses, ACatchUpIsOneResponseIfItFitsAndOtherwiseItsHeadersRise) {
  EXPECT_EQ(catch_up_headers(200), std::vector<int64_t>{202});
  const std::vector<int64_t> headers = catch_up_headers(500);
  EXPECT_EQ(headers.size(), 3u);
  EXPECT_EQ(std::adjacent_find(headers.begin(), headers.end(), std::greater_equal<>()), headers.end());
}

// As a Kubernetes API server that has fallen behind, while 400 kB are written during each of its reads.
TEST(WatchResponses, AWatcherOfLargeValuesCatchesUpWithSteadyWrites) {
  NodeRig rig("memory", 3);
  ASSERT_TRUE(rig.start().ok());
  WatchClient client(rig);
  const std::string value(16'000, 'v');
  int64_t written = 0, events = 0;
  const auto write = [&](int count) {
    for (; count > 0; --count) rig.put("pod" + std::to_string(written++ % 10), value);
    rig.executor.advance(kSecond / 10);
  };
  write(300);
  rig.executor.hold(Lane::kRead);
  client.create({.key = "p", .range_end = "q", .start_revision = 2, .prev_kv = true});
  for (int read = 0; read < 30; ++read) {
    rig.executor.resume(Lane::kRead);
    while (rig.executor.offloaded(Lane::kRead) != 0) rig.executor.step();
    rig.executor.hold(Lane::kRead);
    write(25);
    while (client.has_response()) events += static_cast<int64_t>(client.take().events.size());
    client.read_on();
  }
  rig.executor.resume(Lane::kRead);
  EXPECT_LT(written - events, 160) << "one response holds 130 events";
}

}  // namespace
}  // namespace quorate::test
