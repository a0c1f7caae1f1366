// Power cuts of a whole node: log, engine and all. No acknowledged write may be lost, no revision go back, no
// transaction be torn, whatever subset of the unsynced sectors and directory entries the disk keeps.
#include <gtest/gtest.h>

#include <atomic>
#include <cstdlib>
#include <map>
#include <thread>

#include "support/cache_misses.h"
#include "support/node_rig.h"

namespace quorate::test {
namespace {

// RocksDB reports a flush or an error from a thread of its own, also while the rig cuts the power.
TEST(PowerCutRig, TakesTasksFromAnotherThread) {
  constexpr int kTasks = 200'000;
  ManualExecutor executor;
  int ran = 0;
  std::atomic<bool> is_done = false;
  std::thread engine([&] {
    for (int i = 0; i < kTasks; ++i) executor.post([&] { ++ran; });
    is_done = true;
  });
  while (!is_done) executor.step();
  engine.join();
  executor.run_until_idle();
  EXPECT_EQ(ran, kTasks);
}

struct KeyState {
  uint64_t acknowledged = 0;  // the highest value of an acknowledged write
  uint64_t issued = 0;        // the highest that was ever sent
};

class PowerCuts : public testing::TestWithParam<const char*> {
 protected:
  std::map<std::string, KeyState> keys_;
  uint64_t next_value_ = 0;
  int64_t revision_ = 0;  // the highest that any answer named

  // The engine is synced after few entries, and the log's segments are as short as they can be: what the
  // engine lacks after a cut is lost unless the log has kept it.
  static void let_the_log_go(NodeOptions* options) {
    options->max_request_bytes = 16 << 10;  // the segments must hold it
    options->wal_segment_bytes = 64 << 10;
    options->snapshot_entries = 5;
  }

  // A pair of keys, written by one transaction with one value.
  static api::TxnRequest pair_txn(wire::Arena& arena, std::string_view name, std::string_view value) {
    api::TxnRequest txn;
    for (const char* half : {"x", "y"}) {
      auto* put = arena.make<api::PutRequest>();
      put->key = arena.copy(half + std::string(name));
      put->value = value;
      api::RequestOp op;
      op.set_request_put(put);
      txn.success.push_back(arena, op);
    }
    return txn;
  }

  void write_some(NodeRig& rig, std::mt19937_64& random) {
    struct Pending {
      plugin::Ref<ClientCall> call;
      std::vector<std::string> names;
      uint64_t value;
    };
    std::vector<Pending> pending;
    const int batch = 1 + static_cast<int>(random() % 8);
    for (int i = 0; i < batch; ++i) {
      const uint64_t value = ++next_value_;
      const std::string text = std::to_string(value) + std::string(random() % 4000, '.');
      const std::string name = std::to_string(random() % 12);
      Pending p{{}, {}, value};
      if (random() % 3 == 0) {
        wire::Arena arena;
        p.names = {"x" + name, "y" + name};
        p.call = rig.call("/etcdserverpb.KV/Txn", pair_txn(arena, name, text), false);
      } else {
        p.names = {"k" + name};
        p.call = rig.call("/etcdserverpb.KV/Put", api::PutRequest{.key = p.names[0], .value = text}, false);
      }
      for (const std::string& n : p.names) keys_[n].issued = value;
      pending.push_back(std::move(p));
    }
    // Either the engine's writes wait or its syncs do. So a sync ends when the log has entries that the
    // engine has not got: those must stay.
    const Lane stalled = random() % 2 == 0 ? Lane::kEngine : Lane::kEngineSync;
    rig.executor.hold(stalled);
    rig.executor.run_until_idle();
    if (random() % 4 == 0) rig.executor.advance(random() % 30'000'000);  // lets the engine's writer wake
    rig.executor.resume(stalled);
    for (Pending& p : pending) {
      if (!p.call->ok()) continue;
      for (const std::string& n : p.names) keys_[n].acknowledged = std::max(keys_[n].acknowledged, p.value);
    }
  }

  void compact_sometimes(NodeRig& rig, std::mt19937_64& random) {
    if (random() % 10 != 0 || revision_ < 20) return;
    (void)rig.call("/etcdserverpb.KV/Compact", api::CompactionRequest{.revision = revision_ - 10});
  }

  void verify(NodeRig& rig) {
    auto all = rig.call("/etcdserverpb.KV/Range", api::RangeRequest{.key = std::string_view("\0", 1),
                                                                    .range_end = std::string_view("\0", 1)});
    ASSERT_TRUE(all->ok()) << all->text;
    auto response = rig.reply<api::RangeResponse>(*all);
    ASSERT_GE(response.header->revision, revision_) << "a revision went back";
    revision_ = response.header->revision;
    std::map<std::string, uint64_t> found;
    for (const api::KeyValue& kv : response.kvs) {
      found[std::string(kv.key)] = std::strtoull(std::string(kv.value).c_str(), nullptr, 10);
    }
    for (auto& [name, state] : keys_) {
      ASSERT_GE(found[name], state.acknowledged) << "an acknowledged write of " << name << " is lost";
      ASSERT_LE(found[name], state.issued);
      state.acknowledged = found[name];  // seen by a linearizable read: from now on it must stay
      if (name[0] == 'x') {
        ASSERT_EQ(found[name], found["y" + name.substr(1)]) << "a transaction was torn";
      }
    }
  }
};

// Distribution per round: 1 to 40 batches of 1 to 8 concurrent writes (a third transactions of two keys), one
// compaction in ten batches; the log loses four segments on average. The power fails during one of the next 1
// to 400 file operations (three rounds in four) or between two batches; the cut keeps a random subset of what
// is pending, torn sectors in every second round. Every fifth round ends with an orderly stop instead, if the
// power is still there, and does not count.
TEST_P(PowerCuts, LoseNothingThatWasAcknowledged) {
  const int wanted = std::getenv("QUORATE_SOAK") != nullptr ? 250 : 25;
  const uint64_t seed = 20261121;
  SCOPED_TRACE(testing::Message() << "engine " << GetParam() << ", seed " << seed);
  std::mt19937_64 random(seed);
  NodeRig rig(GetParam(), seed);
  rig.options.cache_bytes = 64 << 10;
  let_the_log_go(&rig.options);
  int cuts = 0;
  double misses = 0;
  for (int round = 0; cuts < wanted; ++round) {
    ASSERT_LT(round, 2 * wanted) << "too many rounds end in order";
    SCOPED_TRACE(testing::Message() << "round " << round);
    plugin::Status started = rig.start();
    ASSERT_TRUE(started.ok()) << started.text();
    ASSERT_TRUE(rig.ready) << rig.fatal;
    verify(rig);
    if (HasFatalFailure()) return;
    misses += cache_misses(rig.node());
    const bool mid_operation = random() % 4 != 0;
    if (mid_operation) rig.files->fail_power_at(1 + random() % 400);
    const int batches = 1 + static_cast<int>(random() % 40);
    for (int i = 0; i < batches && !rig.files->power_failed(); ++i) {
      write_some(rig, random);
      if (!rig.files->power_failed()) compact_sometimes(rig, random);
    }
    if (round % 5 == 4 && !rig.files->power_failed()) {
      rig.files->fail_power_at(0);
      plugin::Status stopped = rig.stop();
      ASSERT_TRUE(stopped.ok()) << stopped.text();
      continue;
    }
    rig.power_cut(PowerCut::random(random(), round % 2 == 1));
    ++cuts;
  }
  EXPECT_GT(misses, 0);
  EXPECT_GT(rig.oldest_segment(), wanted) << "where the log is not cut, nobody sees it cut too early";
}

// The power fails again while the node recovers, over and over, before it may finish.
TEST_P(PowerCuts, SurviveCutsDuringRecovery) {
  const int rounds = std::getenv("QUORATE_SOAK") != nullptr ? 40 : 4;
  const uint64_t seed = 11;
  SCOPED_TRACE(testing::Message() << "engine " << GetParam() << ", seed " << seed);
  std::mt19937_64 random(seed);
  NodeRig rig(GetParam(), seed);
  let_the_log_go(&rig.options);
  for (int round = 0; round < rounds; ++round) {
    SCOPED_TRACE(testing::Message() << "round " << round);
    for (uint64_t operation = 1; operation < 300; operation += 1 + random() % 60) {
      rig.files->fail_power_at(operation);
      (void)rig.start();
      rig.power_cut(PowerCut::random(random(), true));
    }
    ASSERT_TRUE(rig.start().ok());
    verify(rig);
    if (HasFatalFailure()) return;
    for (int i = 0; i < 20; ++i) write_some(rig, random);
    rig.power_cut(PowerCut::random(random()));
  }
  EXPECT_GT(rig.oldest_segment(), rounds) << "where the log is not cut, nobody sees it cut too early";
}

// What the rounds above would say of a log that acknowledges before it is durable: on a disk that lies about
// syncs the same check finds losses.
TEST_P(PowerCuts, TheCheckSeesADiskThatLies) {
  std::mt19937_64 random(3);
  int losses = 0;
  for (int round = 0; round < 10 && losses == 0; ++round) {
    NodeRig rig(GetParam(), 3);
    ASSERT_TRUE(rig.start().ok());
    rig.files->lie_about_syncs(true);
    for (int i = 0; i < 20; ++i) rig.put("k" + std::to_string(i), "v");
    rig.power_cut(PowerCut::keep_none());
    rig.files->lie_about_syncs(false);
    if (!rig.start().ok()) {
      ++losses;
      continue;
    }
    for (int i = 0; i < 20; ++i) losses += !rig.get("k" + std::to_string(i));
  }
  EXPECT_GT(losses, 0);
}

INSTANTIATE_TEST_SUITE_P(Engines, PowerCuts, testing::Values("rocksdb", "leveldb"),
                         [](const auto& info) { return std::string(info.param); });

}  // namespace
}  // namespace quorate::test
