// Members that are killed, paused and stopped under load: nothing acknowledged is lost, no read is stale, and
// writing goes on soon.
#include <gtest/gtest.h>
#include <signal.h>

#include <algorithm>
#include <cstdio>
#include <random>

#include "support/cluster/cluster.h"
#include "support/cluster/load.h"
#include "support/cluster/rounds.h"
#include "support/sanitizer.h"

namespace quorate::test {
namespace {

constexpr int kSlowness = kSanitized ? 5 : 1;

// ---- Whoever it hits

TEST(Faults, KilledAndPausedMembersLoseNothing) {
  std::mt19937_64 random(seed());
  Cluster cluster(quorate(), std::vector<ServerSetup>(3));
  ASSERT_TRUE(cluster.start()) << cluster.log();
  Load load(cluster.endpoints(), {.seed = seed()});
  const int count = rounds(6, 200);
  for (int round = 0; round < count; ++round) {
    ASSERT_TRUE(load.progress(100)) << "round " << round << "\n" << cluster.log();
    const auto leader = cluster.leader();
    ASSERT_TRUE(leader) << "round " << round << "\n" << cluster.log();
    const bool hits_leader = round % 2 == 0, kills = round % 4 < 2;
    const size_t victim = hits_leader ? *leader : (*leader + 1 + random() % 2) % 3;
    SCOPED_TRACE("round " + std::to_string(round) + ", seed " + std::to_string(seed()) + ": " +
                 (kills ? "kill " : "pause ") + cluster.name(victim) + (hits_leader ? ", the leader" : ""));
    if (kills)
      cluster[victim].kill9();
    else
      cluster[victim].process().signal(SIGSTOP);
    ASSERT_TRUE(load.progress(100)) << cluster.log();
    if (kills)
      ASSERT_TRUE(cluster.restart(victim)) << cluster.log();
    else
      cluster[victim].process().signal(SIGCONT);  // it may still take itself for the leader
  }
  load.stop();
  std::printf("%d faults, %zu calls, %lu changes\n", count, load.history().size(), load.changes());
  EXPECT_EQ(load.unexpected_errors().find("DataLoss"), std::string::npos) << load.unexpected_errors();
  EXPECT_EQ(check_cluster(cluster, load), "") << "seed " << seed() << "\n" << cluster.log();
}

// ---- How long writing stops

struct Loss {
  const char* name;
  int signal;
  Millis p99;  // of the gap, with etcd's default timers
};

void PrintTo(const Loss& loss, std::ostream* out) { *out << loss.name; }

class LeaderLoss : public testing::TestWithParam<Loss> {};

// Clients that do nothing but write, at every member and with little patience, so that the gap is the
// cluster's and not theirs.
TEST_P(LeaderLoss, WritingGoesOnSoon) {
  Cluster cluster(quorate(), std::vector<ServerSetup>(3));
  ASSERT_TRUE(cluster.start()) << cluster.log();
  Load load(cluster.endpoints(),
            {.clients = 9, .patience = Millis(150) * kSlowness, .pause = Millis(4), .only_puts = true});
  std::vector<Millis> gaps;
  const int count = rounds(4, 100);
  for (int round = 0; round < count; ++round) {
    ASSERT_TRUE(load.progress(100)) << cluster.log();
    const auto leader = cluster.leader();
    ASSERT_TRUE(leader && cluster.caught_up()) << "round " << round << "\n" << cluster.log();
    const int64_t lost = now_ns();
    Server& server = cluster[*leader];
    server.process().signal(GetParam().signal);
    ASSERT_TRUE(load.progress(20)) << "round " << round << "\n" << cluster.log();
    constexpr Millis kWindow(500);  // a second stumble belongs to it
    ASSERT_TRUE(wait_until(Millis(10000),
                           [&] { return now_ns() - lost > std::chrono::nanoseconds(kWindow).count(); }));
    gaps.push_back(load.longest_gap(lost, kWindow));
    if (GetParam().signal == SIGSTOP) {
      server.process().signal(SIGCONT);
    } else {
      ASSERT_TRUE(server.process().wait(Millis(20000))) << server.log();
      ASSERT_TRUE(cluster.restart(*leader)) << cluster.log();
    }
  }
  load.stop();
  std::sort(gaps.begin(), gaps.end());
  const std::string measured = percentiles(gaps);
  std::printf("%d leaders lost by %s: writing stopped for %s\n", count, GetParam().name, measured.c_str());
  // Few rounds on a machine that does other things, too, say less: one may be slow.
  const Millis judged = count >= 100 ? percentile(gaps, 99) : percentile(gaps, 50);
  EXPECT_LE(judged, GetParam().p99 * kSlowness) << measured << "\n" << cluster.log();
  EXPECT_EQ(check_cluster(cluster, load), "") << cluster.log();
}

INSTANTIATE_TEST_SUITE_P(By, LeaderLoss,
                         testing::Values(Loss{"SIGKILL", SIGKILL, Millis(600)},
                                         Loss{"SIGSTOP", SIGSTOP, Millis(1300)},
                                         Loss{"SIGTERM", SIGTERM, Millis(150)}),
                         [](const auto& info) { return std::string(info.param.name); });

}  // namespace
}  // namespace quorate::test
