// Quotas under writes, compactions, restarts, snapshots and reloads: the counters equal a fresh count, and a
// prefix below its quota is never refused.
#include <gtest/gtest.h>

#include "api/messages_inspect.h"
#include "server/server.h"
#include "support/cluster_rig.h"
#include "support/sim/sites.h"
#include "system/sim/seeds.h"

namespace quorate::sim::quota {
namespace {

constexpr uint64_t kMs = 1'000'000, kSecond = 1000 * kMs;

struct Scenario {
  explicit Scenario(uint64_t seed) : dice(seed), sites(seed), rig({.seed = seed, .members = 3}) {
    for (const char* site : {"mvcc: a quota counts one key at a time", "mvcc: a quota is counted slowly",
                             "server: the log leaves memory early", "raft: a snapshot instead of the log"})
      press_site(site, 500'000);
    for (size_t i = 0; i < rig.size(); ++i) rig.member(i).options.apply_slice_keys = 3;
    rig.start_all();
    EXPECT_TRUE(rig.run_until_ready(30 * kSecond));
    reload();
  }
  ~Scenario() { sites.end(); }

  server::Server& replica(size_t i) { return static_cast<server::Server&>(*rig.member(i).node); }
  std::string draw_key() { return {"abc"[dice.below(3)], "xy"[dice.below(2)], "0123456789"[dice.below(10)]}; }

  void reload() {
    quotas.clear();
    for (const std::string first : {"a", "b", "c"}) {
      if (dice.chance(800'000))
        quotas.push_back(
            {dice.chance(500'000) ? first : first + "x", dice.between(500, 8000), dice.between(3, 20)});
    }
    for (size_t i = 0; i < rig.size(); ++i) {
      rig.member(i).limits.quotas = quotas;
      if (i != down) rig.member(i).node->set_limits(rig.member(i).limits);
    }
  }

  // No call is waited for.
  void disturb() {
    const size_t i = dice.below(3);
    const std::string &url = rig.member(i).client_url, key = draw_key();
    const uint64_t choice = dice.below(100);
    if (i == down) {
      if (choice < 15) restart();
    } else if (choice < 75) {
      const std::string value(dice.below(300), 'v');
      rig.client().call(url, "/etcdserverpb.KV/Put", api::PutRequest{.key = key, .value = value}, kSecond);
    } else if (choice < 85) {
      const std::string end = choice < 83 ? "" : draw_key();
      rig.client().call(url, "/etcdserverpb.KV/DeleteRange", api::DeleteRangeRequest{key, end}, kSecond);
    } else if (choice < 91) {
      rig.client().call(url, "/etcdserverpb.KV/Compact",
                        api::CompactionRequest{replica(i).state().store().revision()}, kSecond);
    } else if (choice < 97) {
      reload();
    } else if (down == SIZE_MAX) {
      snapshots += replica(i).env().metrics->installed_snapshots;
      rig.kill(down = i);
    }
    rig.time.run_for(dice.below(30 * kMs));
  }
  void restart() { ASSERT_TRUE(rig.start(std::exchange(down, SIZE_MAX)).ok()); }

  void settle() {
    if (down != SIZE_MAX) restart();
    ASSERT_TRUE(rig.run_until_ready(60 * kSecond)) << rig.logs();
    rig.time.run_for(20 * kSecond);
  }

  // The store is small enough for Inspect.Usage to count it in one loop iteration.
  void check(size_t i, const PrefixQuota& quota) {
    wire::Arena arena;
    const auto call = rig.call(i, "/quoratepb.Inspect/Usage", api::UsageRequest{.prefix = quota.prefix});
    ASSERT_TRUE(call->ok()) << call->text;
    const auto usage = call->reply<api::UsageResponse>(arena);
    ASSERT_EQ(usage.quotas.size(), 1u);
    const api::QuotaUsage& counter = usage.quotas[0];
    const api::UsageEntry& fresh = *usage.total;
    if (counter.is_counting) return;
    ++compared;
    ASSERT_EQ(std::tie(counter.keys, counter.current_bytes, counter.history_bytes),
              std::tie(fresh.keys, fresh.current_bytes, fresh.history_bytes));

    const std::string key = quota.prefix + "-new" + std::to_string(compared);
    const auto put = rig.call(i, "/etcdserverpb.KV/Put", api::PutRequest{.key = key});
    const bool is_refused = put->text.find("quota of the prefix") != std::string::npos;
    refused += is_refused ? 1 : 0;
    // A compaction may still lower the size.
    const bool is_below = fresh.keys < quota.keys && fresh.current_bytes + fresh.history_bytes < quota.size;
    const bool is_full = fresh.keys >= quota.keys || fresh.current_bytes >= quota.size;
    EXPECT_FALSE(is_below && is_refused);
    EXPECT_FALSE(is_full && put->ok());
    rig.time.run_for(2 * kSecond);
  }

  test::Dice dice;
  Sites sites;
  test::ClusterRig rig;
  std::vector<PrefixQuota> quotas;
  size_t down = SIZE_MAX;
  uint64_t compared = 0, refused = 0, snapshots = 0;
};

TEST(Quotas, CountersEqualAFreshCountAndOnlyAFullPrefixIsRefused) {
  uint64_t runs = 0, compared = 0, refused = 0, snapshots = 0;
  for (const uint64_t seed : seeds(20, 5, 1000)) {
    SCOPED_TRACE("QUORATE_SEED=" + std::to_string(seed));
    Scenario s(seed);
    for (int round = 0; round < 4; ++round) {
      for (int n = 0; n < 120; ++n) s.disturb();
      ASSERT_NO_FATAL_FAILURE(s.settle());
      for (size_t i = 0; i < s.rig.size(); ++i)
        for (const PrefixQuota& quota : s.quotas) ASSERT_NO_FATAL_FAILURE(s.check(i, quota));
    }
    ++runs;
    compared += s.compared;
    refused += s.refused;
    snapshots += s.snapshots;
  }
  EXPECT_TRUE(runs == 1 || (compared > 20 * runs && refused != 0 && snapshots != 0))
      << compared << " compared, " << refused << " refused, " << snapshots << " snapshots";
}

}  // namespace
}  // namespace quorate::sim::quota
