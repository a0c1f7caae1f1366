// Under slow disks, slow links and elections, the steps of each call add up to a time that its client can
// confirm, and are only those that its kind of call has.
#include <gtest/gtest.h>

#include <map>

#include "api/messages.h"
#include "server/server.h"
#include "support/cluster_rig.h"
#include "system/sim/seeds.h"

namespace quorate::sim::steps {
namespace {

using telemetry::Step;

constexpr uint64_t kMs = 1'000'000, kSecond = 1000 * kMs;

struct Observed {
  plugin::Ref<test::RemoteCall> call;
  size_t member = 0;
  bool is_write = false;
  uint64_t began_ns = 0, ended_ns = 0;
};

struct Scenario {
  explicit Scenario(uint64_t seed) : dice(seed), rig({.seed = seed}) {
    for (size_t i = 0; i < rig.size(); ++i) rig.member(i).options.warning_unary_ns = 0;
    rig.start_all();
    EXPECT_TRUE(rig.run_until_ready());
  }

  void disturb() {
    test::ClusterRig::Member &one = rig.member(dice.below(3)), &other = rig.member(dice.below(3));
    one.disk.slow_sync_ns = dice.chance(500'000) ? dice.below(300 * kMs) : 0;
    rig.net.direction(one.name, other.name).more_delay_ns = dice.chance(500'000) ? dice.below(200 * kMs) : 0;
    if (dice.chance(300'000)) rig.net.unblock_all();
    if (!dice.chance(150'000)) return;
    for (size_t i = 0; i < rig.size(); ++i) {
      if (i != one.number) rig.net.block(one.name, rig.member(i).name);
    }
  }
  void begin_call(const std::string& key) {
    Observed& observed = calls[key];
    observed.is_write = dice.chance(600'000);
    observed.began_ns = rig.time.now();
    observed.member = dice.below(3);
    const std::string& url = rig.member(observed.member).client_url;
    observed.call = observed.is_write
                        ? rig.client().call(url, "/etcdserverpb.KV/Put", api::PutRequest{.key = key})
                        : rig.client().call(url, "/etcdserverpb.KV/Range", api::RangeRequest{.key = key});
    observed.call->on_over = [this, &observed] { observed.ended_ns = rig.time.now(); };
  }

  test::Dice dice;
  std::map<std::string, Observed> calls;  // by key
  test::ClusterRig rig;
};

void check_steps(const server::SlowRequest& request, const Observed& observed) {
  // The network's delays, a connection's handshake, and the work of one loop iteration.
  constexpr uint64_t kOutsideNs = 3 * kMs;
  const telemetry::Steps& steps = request.steps;
  const uint64_t sum_ns = std::accumulate(steps.times().begin(), steps.times().end(), uint64_t{0});
  EXPECT_LE(sum_ns, observed.ended_ns - observed.began_ns + kOutsideNs);
  // Only a sync on the loop keeps a request in its socket for long.
  EXPECT_GE(sum_ns + 2 * 300 * kMs, observed.ended_ns - observed.began_ns);
  EXPECT_LE(request.loop_busy_ns, sum_ns);
  EXPECT_EQ(request.error.empty(), observed.call->ok());
  if (!observed.call->ok() || steps.of(Step::kProxy) != 0) return;
  EXPECT_EQ(steps.of(Step::kRaft), 0u) << "the result divides it";
  EXPECT_EQ(steps.of(Step::kReadIndex) == 0, observed.is_write);
  EXPECT_EQ(steps.of(Step::kLogSync) != 0, observed.is_write);
}

TEST(Steps, AddUpToWhatTheClientHasSeen) {
  for (const uint64_t seed : seeds(10, 2, 500)) {
    SCOPED_TRACE("QUORATE_SEED=" + std::to_string(seed));
    Scenario s(seed);
    for (size_t n = 0; n < server::CallTiming::kMaxSlow; ++n) {
      if (n % 5 == 0) s.disturb();
      s.begin_call("key " + std::to_string(n));
      s.rig.time.run_for(s.dice.chance(500'000) ? 0 : s.dice.below(400 * kMs));
    }
    s.rig.net.unblock_all();
    s.rig.time.run_for(10 * kSecond);
    size_t checked = 0;
    for (size_t i = 0; i < s.rig.size(); ++i) {
      auto& member = static_cast<server::Server&>(*s.rig.member(i).node);
      member.context().timing().for_each_slow([&](const server::SlowRequest& request) {
        SCOPED_TRACE(request.key);
        const Observed& observed = s.calls.at(request.key);
        // The leader's part of a proxied call is shorter than what the client sees.
        if (observed.member != i) return;
        check_steps(request, observed);
        ++checked;
      });
    }
    EXPECT_GT(checked, s.calls.size() / 2);
  }
}

}  // namespace
}  // namespace quorate::sim::steps
