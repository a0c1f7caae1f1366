// Members with drawn priorities and distances: the preferred one leads within a minute of being healthy, and
// one that keeps crashing causes ever fewer transfers.
#include <gtest/gtest.h>

#include "api/messages.h"
#include "server/server.h"
#include "support/cluster_rig.h"
#include "system/sim/seeds.h"

namespace quorate::sim::priority {
namespace {

constexpr uint64_t kMs = 1'000'000, kSecond = 1000 * kMs, kMinute = 60 * kSecond;

struct Scenario {
  explicit Scenario(uint64_t seed)
      : dice(seed), rig({.seed = seed, .members = dice.chance(750'000) ? 3u : 5u}) {
    const uint64_t highest = dice.between(1, 9);
    for (size_t i = 0; i < rig.size(); ++i) {
      rig.member(i).options.leader_priority =
          static_cast<uint32_t>(i == preferred ? highest : dice.below(highest));
      for (size_t j = 0; j < rig.size(); ++j)
        rig.net.direction(rig.member(i).name, rig.member(j).name).more_delay_ns = dice.below(30 * kMs);
    }
    rig.start_all();
    EXPECT_TRUE(rig.run_until_ready(30 * kSecond));
  }

  // Writes through another member meanwhile.
  bool preferred_leads_within(uint64_t ns) {
    for (const uint64_t end = rig.time.now() + ns; rig.time.now() < end && rig.leader() != preferred;) {
      const auto call = rig.call(other, "/etcdserverpb.KV/Put", api::PutRequest{.key = "key"});
      EXPECT_TRUE(call->ok()) << call->text;
      rig.time.run_for(dice.below(kSecond));
    }
    return rig.leader() == preferred;
  }
  void crash(uint64_t down_ns) {
    rig.kill(preferred);
    rig.time.run_for(down_ns);
    EXPECT_TRUE(rig.start(preferred).ok());
  }

  test::Dice dice;
  test::ClusterRig rig;
  const size_t preferred = dice.below(rig.size()), other = (preferred + 1) % rig.size();
};

TEST(Priorities, ThePreferredMemberLeadsWithinAMinuteOfBeingHealthy) {
  for (const uint64_t seed : seeds(20, 4, 500)) {
    SCOPED_TRACE("QUORATE_SEED=" + std::to_string(seed));
    Scenario s(seed);
    ASSERT_TRUE(s.preferred_leads_within(kMinute)) << s.rig.logs();
    if (s.dice.chance(500'000)) {
      s.crash(s.dice.between(kSecond, 20 * kSecond));
    } else {
      s.rig.member(s.preferred).disk.slow_sync_ns = s.dice.between(1500, 3000) * kMs;
      s.rig.call(s.other, "/etcdserverpb.KV/Put", api::PutRequest{.key = "key"});
      s.rig.time.run_for(3 * kSecond);
      ASSERT_FALSE(s.preferred_leads_within(kMinute)) << "health outranks priority\n" << s.rig.logs();
      s.rig.member(s.preferred).disk.slow_sync_ns = 0;
    }
    ASSERT_TRUE(s.preferred_leads_within(kMinute)) << s.rig.logs();
  }
}

TEST(Priorities, APreferredMemberThatKeepsCrashingCausesEverFewerTransfers) {
  for (const uint64_t seed : seeds(6, 1, 200)) {
    SCOPED_TRACE("QUORATE_SEED=" + std::to_string(seed));
    Scenario s(seed);
    ASSERT_TRUE(s.preferred_leads_within(kMinute)) << s.rig.logs();
    ASSERT_TRUE(
        s.rig.call(s.other, "/etcdserverpb.Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = 100, .ID = 7})
            ->ok());
    for (const uint64_t least_s : {30, 30, 60, 120}) {
      s.rig.time.run_for(s.dice.between(kSecond, 10 * kSecond));
      s.crash(3 * kSecond);
      ASSERT_FALSE(s.preferred_leads_within((least_s - 2) * kSecond)) << s.rig.logs();
      ASSERT_TRUE(s.preferred_leads_within(least_s * kSecond + kMinute)) << s.rig.logs();
    }
    EXPECT_FALSE(static_cast<server::Server&>(*s.rig.member(s.other).node).state().lessor.exists(7));
  }
}

}  // namespace
}  // namespace quorate::sim::priority
