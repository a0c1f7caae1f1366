// Members crash or stop inside a delete that spans many batches. A start finds all of it or none.
#include <gtest/gtest.h>

#include "server/server.h"
#include "support/cluster_rig.h"
#include "support/sim/sites.h"
#include "system/sim/seeds.h"

namespace quorate::sim::large_delete {
namespace {

constexpr uint64_t kSecond = 1'000'000'000;
constexpr uint64_t kKeys = 120;

struct Scenario {
  explicit Scenario(uint64_t seed) : dice(seed), sites(seed), rig({.seed = seed, .members = 3}) {
    for (const char* site : {"mvcc: an entry spans batches", "mvcc: the engine is synced early"})
      press_site(site, 700'000);
    for (size_t i = 0; i < rig.size(); ++i) {
      rig.member(i).options.apply_slice_keys = dice.between(1, 3);
      rig.member(i).options.index_records = dice.chance(500'000);
    }
    rig.start_all();
  }
  ~Scenario() { sites.end(); }

  server::Server& replica(size_t i) { return static_cast<server::Server&>(*rig.member(i).node); }
  mvcc::Store& store(size_t i) { return replica(i).state().store(); }

  // All keys come in one revision, so that every revision has all of them or none.
  void fill() {
    wire::Arena arena;
    std::vector<api::PutRequest> puts(kKeys);
    std::vector<api::RequestOp> operations(kKeys);
    for (size_t i = 0; i < kKeys; ++i) {
      puts[i].key = arena.copy("k" + std::to_string(i));
      operations[i].set_request_put(&puts[i]);
    }
    ASSERT_TRUE(rig.run_until_ready(60 * kSecond)) << rig.logs();
    bool is_written = false;
    for (int tries = 0; tries < 20 && !is_written; ++tries)
      is_written =
          rig.call(0, "/etcdserverpb.KV/Txn", api::TxnRequest{.success = {operations.data(), kKeys}})->ok();
    ASSERT_TRUE(is_written) << rig.logs();
    rig.time.run_for(2 * kSecond);
  }

  void interrupt_a_delete() {
    const size_t victim = dice.below(3);
    const uint64_t left = dice.between(1, kKeys - 10);
    rig.client().call(rig.member(dice.below(3)).client_url, "/etcdserverpb.KV/DeleteRange",
                      api::DeleteRangeRequest{"k", "l"}, 5 * kSecond);
    rig.time.run_until([&] { return store(victim).in_parts() && store(victim).keys() <= left; }, 5 * kSecond);
    const uint64_t how = dice.below(3);
    if (how == 0) rig.kill(victim);
    if (how == 1) rig.power_cut(victim, test::PowerCut::random(dice.next(), true));
    if (how == 2) rig.stop(victim);
    const plugin::Status status = rig.start(victim);
    ASSERT_TRUE(status.ok()) << status.text() << rig.logs();
    EXPECT_EQ(replica(victim).status().health(), server::StateHealth::kGood) << rig.logs();
    EXPECT_TRUE(store(victim).keys() == 0 || store(victim).keys() == kKeys) << store(victim).keys();
  }

  void expect_agreement() {
    const auto agree = [&] {
      return store(0).state_hash() == store(1).state_hash() && store(0).state_hash() == store(2).state_hash();
    };
    ASSERT_TRUE(rig.run_until_ready(60 * kSecond)) << rig.logs();
    rig.time.run_for(5 * kSecond);
    rig.time.run_until(agree, 60 * kSecond);
    ASSERT_TRUE(agree()) << rig.logs();
  }

  test::Dice dice;
  Sites sites;
  test::ClusterRig rig;
};

TEST(LargeDelete, AStartAfterACrashInsideItFindsAllOrNone) {
  uint64_t runs = 0, with_partial_entry = 0;
  for (const uint64_t seed : seeds(20, 5, 1000)) {
    SCOPED_TRACE("QUORATE_SEED=" + std::to_string(seed));
    Scenario s(seed);
    for (int round = 0; round < 4; ++round) {
      ASSERT_NO_FATAL_FAILURE(s.fill());
      ASSERT_NO_FATAL_FAILURE(s.interrupt_a_delete());
      ASSERT_NO_FATAL_FAILURE(s.expect_agreement());
    }
    ++runs;
    with_partial_entry += s.rig.logs().find("records of a large entry") != std::string::npos ? 1 : 0;
  }
  EXPECT_TRUE(runs == 1 || with_partial_entry > runs / 2) << with_partial_entry << " of " << runs;
}

}  // namespace
}  // namespace quorate::sim::large_delete
