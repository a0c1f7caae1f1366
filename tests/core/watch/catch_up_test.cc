// A watcher beside others that are behind or do not read. Waits are counted in reads of the engine.
#include <gtest/gtest.h>

#include <list>
#include <map>

#include "core/watch/watch_client.h"
#include "server/server.h"
#include "support/fake_connection.h"
#include "telemetry/metrics.h"
#include "telemetry/monitor.h"

namespace quorate::test::catch_up {
namespace {

constexpr uint64_t kMs = 1'000'000, kSecond = 1000 * kMs;

// Counts the events of each watcher of a stream.
struct Client : WatchClient {
  using WatchClient::WatchClient;
  size_t events(int64_t id = 0) {
    while (has_response()) {
      const api::WatchResponse response = take();
      counts[response.watch_id] += response.events.size();
      responses += response.events.empty() ? 0 : 1;
    }
    return counts[id];
  }
  std::map<int64_t, size_t> counts;
  size_t responses = 0;
};

class CatchUp : public testing::Test {
 protected:
  void SetUp() override {
    rig_.options.cache_bytes = 64u << 10;
    ASSERT_TRUE(rig_.start().ok());
  }
  // Writes "h0" to "h999" in turn. Afterwards only the engine has the history.
  void write_history(int events, size_t bytes) {
    for (int i = 0; i < events; ++i) rig_.put("h" + std::to_string(i % 1000), std::string(bytes, 'h'));
    rig_.executor.advance(60 * kSecond);
    EXPECT_EQ(static_cast<server::Server&>(rig_.node()).state().store().retained_bytes(), 0u);
    rig_.executor.hold(Lane::kRead);
  }
  static Create history_from(int64_t revision) {
    return {.key = "h", .range_end = "i", .start_revision = revision};
  }
  // Lets the engine finish one read. Returns whether there was one.
  bool read_once() {
    rig_.executor.advance(10 * kMs);
    if (rig_.executor.offloaded(Lane::kRead) == 0) return false;
    rig_.executor.resume(Lane::kRead);
    rig_.executor.step();
    rig_.executor.hold(Lane::kRead);
    rig_.executor.advance(10 * kMs);
    return true;
  }
  size_t read_all() {
    size_t reads = 0;
    while (read_once()) ++reads;
    return reads;
  }
  double metric(const std::string& name) {
    telemetry::MetricsWriter page;
    rig_.node().monitor().write_metrics(&page);
    const std::string text(page.text());
    const size_t at = text.find("\n" + name + " ");
    return at == std::string::npos ? -1 : std::stod(text.substr(at + name.size() + 2));
  }

  NodeRig rig_{"memory", 5};
  std::list<Client> others_;
};

TEST_F(CatchUp, AWatcherNearThePresentDoesNotWaitForThoseFarBehind) {
  rig_.put("live", "old");
  const int64_t resumed_from = rig_.put("resumed", "v");
  write_history(12'000, 1000);
  Client live(rig_), resumed(rig_);
  live.create({.key = "live", .prev_kv = true});
  for (int i = 0; i < 30; ++i) {
    const std::string end = "i" + std::to_string(i);
    others_.emplace_back(rig_).create({.key = "h", .range_end = end, .start_revision = 1});
  }
  read_once();
  rig_.put("live", "new");
  resumed.create({.key = "resumed", .start_revision = resumed_from});
  // Their reads run beside those that are in flight already.
  rig_.executor.advance(10 * kMs);
  const size_t in_flight = rig_.executor.offloaded(Lane::kRead);
  ASSERT_LE(in_flight, 5u);
  for (size_t i = 0; i < in_flight; ++i) read_once();
  EXPECT_EQ(live.events(), 1u);
  EXPECT_EQ(resumed.events(), 1u);
  EXPECT_LT(others_.back().events(), 12'000u);
}

TEST_F(CatchUp, AReplayFinishesWhileOlderOnesKeepArriving) {
  write_history(12'000, 1000);
  Client client(rig_);
  client.create(history_from(5002));
  for (int i = 0; i < 150 && client.events() < 7000; ++i) {
    if (!others_.empty()) others_.back().call().cancel();
    others_.emplace_back(rig_).create(history_from(1));
    read_once();
  }
  EXPECT_EQ(client.events(), 7000u);
}

TEST_F(CatchUp, AStreamOfManyWatchersGetsOneTurn) {
  write_history(4000, 1000);
  Client many(rig_), client(rig_);
  for (int i = 0; i < 200; ++i)
    many.create({.key = "h", .range_end = "i" + std::to_string(i), .start_revision = 1});
  client.create(history_from(3502));
  for (int i = 0; i < 10; ++i) read_once();
  EXPECT_EQ(client.events(), 500u);
}

// The client reads slowly, and its other watcher has refilled the stream before each turn.
TEST_F(CatchUp, ABusyWatcherDoesNotStarveAnotherOnItsStream) {
  ASSERT_TRUE(rig_.stop().ok());
  rig_.options.budget.memory = 256u << 20;  // one other watcher then fills the lane
  ASSERT_TRUE(rig_.start().ok());
  write_history(12'000, 1000);
  Client client(rig_);
  client.create({.key = "busy"});
  client.call().stop_reading();
  const std::string value(600'000, 'b');
  rig_.put("busy", value);
  read_once();
  client.call().credit = 1;
  client.create(history_from(1));
  // Too few rounds for the stream to be trusted with reading ahead.
  for (int i = 0; i < 9 && client.events(1) < 2000; ++i) {
    if (!others_.empty()) others_.back().call().cancel();
    others_.emplace_back(rig_).create({.key = "h", .range_end = "j", .start_revision = 1});
    rig_.put("busy", value);
    client.call().read_on();
    client.call().stop_reading();
    for (int read = 0; read < 4; ++read) read_once();
  }
  EXPECT_GE(client.events(1), 2000u);
  EXPECT_GT(client.events(0), 0u);
}

TEST_F(CatchUp, AKeyIsReplayedWithoutTheVersionsOfOthers) {
  for (int i = 0; i < 10; ++i) rig_.put("quiet", "v");
  for (int i = 0; i < 20'000; ++i) rig_.put("busy", "v");
  write_history(100, 1000);
  Client client(rig_);
  client.create({.key = "quiet", .start_revision = 1, .prev_kv = true});
  client.create({.key = "absent", .start_revision = 1, .prev_kv = true});
  EXPECT_EQ(read_all(), 1u);
  EXPECT_EQ(client.events(), 10u);
  EXPECT_EQ(metric("etcd_debugging_mvcc_slow_watcher_total"), 0);
}

TEST_F(CatchUp, WatchersOfTheSameKeysShareTheirReads) {
  write_history(1000, 100);
  for (int i = 0; i < 500; ++i) others_.emplace_back(rig_).create(history_from(2 + i % 50));
  EXPECT_LT(read_all(), 30u);
  size_t i = 0;
  for (Client& client : others_) EXPECT_EQ(client.events(), 1000 - i++ % 50);
}

// Their reads exceed what is kept, and each group's watchers are far apart in the queue.
TEST_F(CatchUp, ManyGroupsShareTheirReadsToo) {
  constexpr size_t kGroups = 30;
  write_history(100, 10'000);
  for (size_t i = 0; i < 5 * kGroups; ++i) {
    const std::string end = "i" + std::to_string(i % kGroups);
    others_.emplace_back(rig_).create({.key = "h", .range_end = end, .start_revision = 1});
  }
  EXPECT_LT(read_all(), 2 * kGroups);
  for (Client& client : others_) EXPECT_EQ(client.events(), 100u);
}

TEST_F(CatchUp, SeveralGroupsAreReadAtOnce) {
  write_history(3000, 4000);
  for (const char* end : {"i", "j", "k"})
    others_.emplace_back(rig_).create({.key = "h", .range_end = end, .start_revision = 1});
  rig_.executor.advance(10 * kMs);
  EXPECT_EQ(rig_.executor.offloaded(Lane::kRead), 3u);
}

TEST_F(CatchUp, AWatcherThatPausedGoesOnFromTheReadsOfAnother) {
  write_history(2500, 4000);
  Client first(rig_), paused(rig_);
  paused.call().stop_reading();
  for (Client* client : {&first, &paused}) client->create(history_from(1));
  read_all();
  ASSERT_EQ(first.events(), 2500u);
  ASSERT_LT(paused.events(), 2000u);
  paused.read_on();
  EXPECT_EQ(read_all(), 0u);
  EXPECT_EQ(paused.events(), 2500u);
}

TEST_F(CatchUp, AKeptReadEndsWithItsGroupItsRevisionsAndItsTime) {
  const int64_t first = rig_.put("a", "v");
  for (int i = 0; i < 9; ++i) rig_.put("a", "v");
  write_history(100, 1000);
  Client client(rig_);
  client.create({.key = "other"});
  const auto replay = [&](int64_t id, const char* key, int64_t from) {
    client.create({.key = key, .start_revision = from, .watch_id = id});
    return read_all();
  };
  replay(1, "a", first);
  replay(2, "a", first);
  EXPECT_EQ(replay(3, "a", first + 1), 0u);
  EXPECT_EQ(client.events(3), 9u);
  rig_.executor.advance(6 * kSecond);
  EXPECT_EQ(replay(4, "a", first), 1u);
  rig_.call("/etcdserverpb.KV/Compact", api::CompactionRequest{.revision = first + 3});
  replay(5, "a", first + 1);
  EXPECT_EQ(client.events(5), 0u);

  for (int64_t id = 1; id <= 5; ++id) client.cancel(id);
  replay(6, "h1", first + 4);  // its group gets the same address
  EXPECT_EQ(client.events(6), 1u);
}

TEST_F(CatchUp, TheStoreIsReplacedWhileTheWatchersOfAnEndedStreamAreRemoved) {
  Client ended(rig_), client(rig_);
  client.create({.key = "k"});
  for (int i = 0; i < 600; ++i) {
    ended.create({.key = "k"});
    rig_.executor.run_until_idle();
  }
  ended.call().cancel();
  server::Server& replica = static_cast<server::Server&>(rig_.node());
  while (replica.hub().watchers() == 601) ASSERT_TRUE(rig_.executor.step());
  ASSERT_GT(replica.hub().watchers(), 1u);
  replica.hub().replace_store(replica.state().store());
  rig_.put("k", "v");
  rig_.executor.advance(kSecond);
  EXPECT_EQ(client.events(), 1u);
}

TEST_F(CatchUp, ALargeEventArrivesWhenThereIsOnlyMemoryForPieces) {
  const auto connection = plugin::make<FakeConnection>();
  connection->set_budget(3 << 19);
  Client client(rig_, connection.get());
  client.create({.key = "k"});
  for (const size_t bytes : {1'000'000, 10'000, 10, 200'000}) rig_.put("k", std::string(bytes, 'v'));
  rig_.executor.advance(100 * kMs);
  EXPECT_EQ(client.events(), 4u);
  client.call().cancel();
}

TEST_F(CatchUp, ManyWatchersOfALargeEventDoNotReadItAgainForEachPiece) {
  constexpr size_t kWatchers = 50;
  const int64_t revision = rig_.put("k", std::string(1'000'000, 'v'));
  write_history(100, 1000);
  const auto connection = plugin::make<FakeConnection>();
  connection->set_budget(3 << 19);
  for (size_t i = 0; i < kWatchers; ++i)
    others_.emplace_back(rig_, connection.get()).create({.key = "k", .start_revision = revision});
  size_t reads = 0;
  for (int round = 0; round < 12; ++round) {
    for (Client& client : others_) client.call().stop_reading();
    reads += read_all();
    for (Client& client : others_) client.call().read_on();
  }
  EXPECT_LT(reads + read_all(), 3 * kWatchers);
  for (Client& client : others_) {
    EXPECT_EQ(client.events(), 1u);
    client.call().cancel();
  }
}

TEST_F(CatchUp, AClientThatReadsGetsLargeResponsesBesideStalledOnes) {
  for (int i = 0; i < 3; ++i) {
    others_.emplace_back(rig_).create(history_from(0));
    others_.back().call().stop_reading();
  }
  write_history(2000, 16'000);
  Client client(rig_);
  client.create(history_from(1));
  read_all();
  EXPECT_EQ(client.events(), 2000u);
  EXPECT_LT(client.responses, 200u) << "32 MB take 500 small responses";
}

// Each read takes loop iterations, which are long under load.
TEST_F(CatchUp, AResponseNeedsOneScanAndOneReadOfPreviousValues) {
  write_history(3000, 16'000);
  Client client(rig_);
  client.create({.key = "h", .range_end = "h9", .start_revision = 1002, .prev_kv = true});
  const size_t reads = read_all();
  EXPECT_EQ(client.events(), 2 * 889u);
  EXPECT_LT(reads, 3 * client.responses);
}

TEST_F(CatchUp, OneResponseIsReadAheadWhileTheLastIsSent) {
  write_history(2000, 16'000);
  Client client(rig_);
  client.create(history_from(1));
  while (client.events() < 600) ASSERT_TRUE(read_once());
  client.call().stop_reading();
  EXPECT_LE(read_all(), 6u);
  const size_t before = client.events();
  client.read_on();
  EXPECT_GT(client.events(), before) << "the engine is held";
  read_all();
  EXPECT_EQ(client.events(), 2000u);
}

// Three API servers of a large cluster. The engine is slower than the writes, so they are never synced.
TEST_F(CatchUp, APreviousValueThatIsNotInMemoryIsReadOnceForAllWatchers) {
  write_history(1000, 1000);
  for (int i = 0; i < 3; ++i) {
    const std::string end = "i" + std::to_string(i);
    others_.emplace_back(rig_).create({.key = "h", .range_end = end, .prev_kv = true});
  }
  const double misses = metric("quorate_cache_misses_total");
  for (int i = 0; i < 300; ++i) {
    rig_.put("h" + std::to_string(i), "v");
    if (i % 2 == 1) read_once();
  }
  read_all();
  for (Client& client : others_) {
    EXPECT_EQ(client.events(), 300u);
    EXPECT_GT(client.responses, 50u);
  }
  // One when the event is published, and one by the read.
  EXPECT_LE(metric("quorate_cache_misses_total") - misses, 2 * 300);
  EXPECT_EQ(metric("etcd_debugging_mvcc_slow_watcher_total"), 0);
}

TEST_F(CatchUp, AWatcherOfPreviousValuesThatPausesGoesOnFromMemory) {
  write_history(1000, 10'000);
  rig_.executor.resume(Lane::kRead);
  Client client(rig_);
  client.create({.key = "h", .range_end = "i", .prev_kv = true});
  client.call().stop_reading();
  for (int i = 0; i < 500; ++i) {  // 10 MB, well above what is kept for other watchers
    rig_.put("h" + std::to_string(i), std::string(10'000, 'n'));
    rig_.executor.advance(kMs);
  }
  rig_.executor.hold(Lane::kRead);
  client.read_on();
  rig_.executor.advance(kSecond);
  EXPECT_EQ(client.events(), 500u);
}

TEST_F(CatchUp, ARevisionWaitsAsAWholeForOneOfItsPreviousValues) {
  write_history(1000, 1000);
  rig_.put("h", "in memory");
  Client client(rig_);
  client.create({.key = "h", .range_end = "h1", .prev_kv = true});
  rig_.call("/etcdserverpb.KV/DeleteRange", api::DeleteRangeRequest{.key = "h", .range_end = "h1"});
  rig_.executor.advance(kSecond);
  EXPECT_EQ(client.events(), 0u);
  read_all();
  EXPECT_EQ(client.events(), 2u);
  EXPECT_EQ(client.responses, 1u);
}

TEST_F(CatchUp, TheLagIsMeasuredOnlyWhileAWatcherDoesNotCatchUp) {
  write_history(1000, 1000);
  Client client(rig_);
  client.create({.key = "h", .range_end = "i", .prev_kv = true});
  // Each read of a previous value is overtaken by the next write.
  rig_.put("h0", "v");
  for (int i = 1; i < 200; ++i) {
    rig_.put("h" + std::to_string(i), "v");
    read_once();
  }
  EXPECT_EQ(metric("etcd_debugging_mvcc_slow_watcher_total"), 1);
  EXPECT_LT(metric("quorate_watch_lag_seconds"), 0.5);
  rig_.executor.resume(Lane::kRead);
  client.call().stop_reading();
  for (int i = 0; i < 2; ++i) {
    rig_.put("h", std::string(600'000, 'v'));
    rig_.executor.advance(20 * kSecond);
  }
  EXPECT_NEAR(metric("quorate_watch_lag_seconds"), 20, 1);
  client.read_on();
  rig_.executor.advance(kSecond);
  EXPECT_EQ(metric("quorate_watch_lag_seconds"), 0);
}

}  // namespace
}  // namespace quorate::test::catch_up
