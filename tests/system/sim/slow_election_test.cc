// All syncs or all round trips stay slow, and the leader is lost or transfers its leadership. Writes must
// resume within the bound that docs/reference/failures.md states.
#include <gtest/gtest.h>

#include "api/messages.h"
#include "support/cluster_rig.h"
#include "system/sim/seeds.h"

namespace quorate::sim::slow_election {
namespace {

constexpr uint64_t kMs = 1'000'000, kSecond = 1000 * kMs;
constexpr uint64_t kTimeoutNs = kSecond;  // the default election timeout

enum class Slow { kEqualSyncs, kUnequalSyncs, kRoundTrips };
enum class Loss { kKill, kPowerCut, kStop, kMove };

class Scenario {
 public:
  explicit Scenario(uint64_t seed)
      : dice_(seed),
        slow_(static_cast<Slow>(seed % 3)),
        loss_(static_cast<Loss>(seed % 4)),
        rig_({.seed = seed, .members = dice_.chance(700'000) ? 3u : 5u, .transport = "tcp"}) {}

  // What went wrong. Empty: nothing.
  std::string run() {
    rig_.start_all();
    if (!rig_.run_until_ready()) return "the cluster did not start";
    slow_down();
    if (dice_.chance(700'000)) start_writing();
    rig_.time.run_for(dice_.between(kSecond, 2 * kSecond + sync_ns_));
    // A leader with a much slower disk than the others may be leaving already.
    if (!rig_.time.run_until([&] { return rig_.leader() != rig_.size(); }, bound_ns())) return "no leader";
    old_leader_ = rig_.leader();
    const uint64_t began_ns = rig_.time.now();
    lose_leader();
    start_writing();
    if (!rig_.time.run_until([&] { return has_resumed_; }, 2 * bound_ns())) return "writes did not resume";
    const uint64_t pause_ns = rig_.time.now() - began_ns;
    return pause_ns <= bound_ns() ? "" : "writes resumed after " + std::to_string(pause_ns / kMs) + " ms";
  }
  std::string logs() const { return rig_.logs(); }

 private:
  uint64_t bound_ns() const { return 4 * kTimeoutNs + 15 * sync_ns_ + 10 * round_trip_ns_; }

  void slow_down() {
    if (slow_ == Slow::kRoundTrips) {
      round_trip_ns_ = std::min(dice_.between(100, 600) * kMs, kTimeoutNs / 2);
      rig_.net.max_delay_ns = round_trip_ns_ / 2;
      rig_.net.min_delay_ns = round_trip_ns_ / (dice_.chance(500'000) ? 2 : 4);
      return;
    }
    sync_ns_ = std::min(dice_.between(200, 3300) * kMs, 3 * kTimeoutNs);
    for (size_t i = 0; i < rig_.size(); ++i) {
      const uint64_t ns = slow_ == Slow::kEqualSyncs ? sync_ns_ : dice_.between(sync_ns_ / 8, sync_ns_);
      rig_.member(i).disk.slow_sync_ns = ns;
      rig_.timeline.add(rig_.member(i).name, "syncs take " + std::to_string(ns / kMs) + " ms");
    }
  }

  void lose_leader() {
    rig_.timeline.add(rig_.member(old_leader_).name, "loss " + std::to_string(static_cast<int>(loss_)));
    if (loss_ == Loss::kKill) rig_.kill(old_leader_);
    if (loss_ == Loss::kPowerCut) rig_.power_cut(old_leader_, test::PowerCut::keep_all());
    if (loss_ == Loss::kStop) rig_.stop(old_leader_);
    if (loss_ == Loss::kMove) {
      const size_t target = (old_leader_ + dice_.between(1, rig_.size() - 1)) % rig_.size();
      const auto call =
          rig_.client().call(rig_.member(old_leader_).client_url, "/etcdserverpb.Maintenance/MoveLeader",
                             api::MoveLeaderRequest{.targetID = rig_.member(target).node->member_id()});
      // A transfer to a slower member may fail, and then the old leader must serve again.
      rig_.time.run_until([&] { return call->ended || rig_.leader() != old_leader_; }, bound_ns());
    }
    is_lost_ = true;
  }

  void start_writing() {
    if (!std::exchange(is_writing_, true)) write(0);
  }

  // At each member in turn, without waiting for responses. Only a write that began after the loss counts.
  void write(size_t member) {
    if (!rig_.member(member).running()) member = (member + 1) % rig_.size();
    const auto call = rig_.client().call(rig_.member(member).client_url, "/etcdserverpb.KV/Put",
                                         api::PutRequest{.key = "k", .value = "v"}, 10 * kSecond);
    if (is_lost_) call->on_over = [this, call = call.get()] { has_resumed_ |= call->ok(); };
    rig_.client_machine().at(rig_.client_machine().now() + dice_.between(100, 500) * kMs,
                             [this, member] { write((member + 1) % rig_.size()); });
  }

  test::Dice dice_;
  const Slow slow_;
  const Loss loss_;
  uint64_t sync_ns_ = 0, round_trip_ns_ = 0;  // the longest
  size_t old_leader_ = 0;
  bool is_writing_ = false, is_lost_ = false, has_resumed_ = false;
  test::ClusterRig rig_;  // last: calls end with it
};

TEST(Progress, WritesResumeAfterAnElectionWithSlowSyncsOrRoundTrips) {
  for (const uint64_t seed : seeds(240, 24)) {
    Scenario scenario(seed);
    const std::string problem = scenario.run();
    const std::string logs = problem.empty() || HasFailure() ? "" : scenario.logs();
    EXPECT_EQ(problem, "") << "QUORATE_SEED=" << seed << "\n" << logs;
  }
}

}  // namespace
}  // namespace quorate::sim::slow_election
