// Random histories: ours and etcd 3.7.1 answer every request of one alike. What 3.7.1 answered is kept as a
// checksum per request, so that ours is checked where there is no 3.7.1; with it, the first difference is
// shown in full.
//
//   QUORATE_ETCD_NEW   compares with a running 3.7.1, over as many seeds as QUORATE_ROUNDS says (default 1)
//   QUORATE_RECORD=1   writes the checksums
#include <gtest/gtest.h>

#include <chrono>

#include "system/e2e/player.h"

namespace quorate::test {
namespace {

// A fresh server, and the history of that seed on it.
struct Game {
  Game(const ServerKind& kind, uint64_t seed, Player::Reference reference = Player::Reference::kEtcd371)
      : server(kind) {
    if (server.start()) player = std::make_unique<Player>(server, seed, Frame(), reference);
  }
  bool started() const { return player != nullptr; }
  Server server;
  std::unique_ptr<Player> player;
};

TEST(RandomHistory, AnswersHaveTheRecordedChecksums) {
  Game ours(quorate(), kRecordedSeed);
  ASSERT_TRUE(ours.started()) << ours.server.log();
  EXPECT_EQ(play_recorded(*ours.player), "");
}

// Compares ours with a running etcd. The environment may override `first` and `seeds`.
void expect_same_responses(const ServerKind& etcd, Player::Reference reference, uint64_t first, int seeds) {
  first = std::stoull(env_or("QUORATE_SEED", std::to_string(first)));
  const uint64_t end = first + std::stoull(env_or("QUORATE_ROUNDS", std::to_string(seeds)));
  for (uint64_t seed = first; seed < end; ++seed) {
    std::printf("seed %lu\n", seed);
    Game ours(quorate(), seed, reference), theirs(etcd, seed, reference);
    ASSERT_TRUE(ours.started() && theirs.started()) << ours.server.log() << theirs.server.log();
    for (int i = 0; i < kRecordedSteps; ++i) {
      const std::string answer = ours.player->step(), expected = theirs.player->step();
      ASSERT_EQ(ours.player->request(), theirs.player->request());
      ASSERT_EQ(answer, expected) << "QUORATE_SEED=" << seed << ", step " << i << "\n"
                                  << ours.player->request();
    }
  }
}

TEST(RandomHistory, OursAndEtcd371AnswerAlike) {
  if (etcd_371().binary.empty())
    GTEST_SKIP() << "no etcd 3.7.1: set QUORATE_ETCD_NEW to compare answers in full";
  const auto first = static_cast<uint64_t>(std::chrono::system_clock::now().time_since_epoch().count());
  expect_same_responses(etcd_371(), Player::Reference::kEtcd371, first, 1);
}

TEST(RandomHistory, OursAndEtcd34AnswerAlike) {
  if (etcd_34().binary.empty()) GTEST_SKIP() << "no etcd 3.4 on PATH (QUORATE_ETCD)";
  expect_same_responses(etcd_34(), Player::Reference::kEtcd34, 1,
                        env_or("QUORATE_SOAK", "").empty() ? 1 : 100);
}

TEST(RandomHistory, IsRecordedWhenAsked) {
  if (env_or("QUORATE_RECORD", "").empty()) GTEST_SKIP() << "writes only with QUORATE_RECORD=1";
  ASSERT_FALSE(etcd_371().binary.empty()) << "set QUORATE_ETCD_NEW";
  Game theirs(etcd_371(), kRecordedSeed);
  ASSERT_TRUE(theirs.started()) << theirs.server.log();
  std::string text =
      "# crc32c of what etcd 3.7.1 answered to each step of random_test.cc. Written by QUORATE_RECORD=1.\n";
  for (int i = 0; i < kRecordedSteps; ++i) text += checksum(theirs.player->step()) + "\n";
  write_text(recorded_history(), text);
}

}  // namespace
}  // namespace quorate::test
