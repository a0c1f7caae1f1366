#include "server/integrity/agreement.h"

#include <gtest/gtest.h>

#include "server/replication/promises.h"
#include "server/replication/receipts.h"

namespace quorate::server {
namespace {

raft::Config voters(std::initializer_list<uint64_t> ids) {
  raft::Config config;
  for (uint64_t id : ids) config.voters.insert(MemberId(id));
  return config;
}
using Others = std::map<MemberId, uint64_t>;

TEST(Agreement, AMajorityOfTheVotersIsRight) {
  const raft::Config three = voters({1, 2, 3});
  EXPECT_EQ(judge_hashes(three, MemberId(1), 7, Others{}), Verdict::kAgreed);
  EXPECT_EQ(judge_hashes(three, MemberId(1), 7, Others{{MemberId(2), 7}}), Verdict::kAgreed);
  EXPECT_EQ(judge_hashes(three, MemberId(1), 7, Others{{MemberId(2), 8}, {MemberId(3), 7}}),
            Verdict::kAgreed);
  EXPECT_EQ(judge_hashes(three, MemberId(1), 7, Others{{MemberId(2), 8}, {MemberId(3), 8}}),
            Verdict::kDiverged);
}

TEST(Agreement, WithoutAMajorityNobodyKnows) {
  const raft::Config three = voters({1, 2, 3});
  EXPECT_EQ(judge_hashes(three, MemberId(1), 7, Others{{MemberId(2), 8}}), Verdict::kUnsettled);
  EXPECT_EQ(judge_hashes(three, MemberId(1), 7, Others{{MemberId(2), 8}, {MemberId(3), 9}}),
            Verdict::kUnsettled);
  EXPECT_EQ(judge_hashes(voters({1, 2}), MemberId(1), 7, Others{{MemberId(2), 8}}), Verdict::kUnsettled);
}

TEST(Agreement, ALearnersHashDecidesNothing) {
  raft::Config config = voters({1, 2, 3});
  config.learners.insert(MemberId(4));
  EXPECT_EQ(judge_hashes(config, MemberId(4), 7, Others{{MemberId(1), 8}, {MemberId(2), 8}}),
            Verdict::kDiverged);
  EXPECT_EQ(judge_hashes(config, MemberId(1), 7, Others{{MemberId(2), 7}, {MemberId(4), 8}}),
            Verdict::kAgreed);
}

TEST(Agreement, HashesAreKeptForTheLatestEntries) {
  StateHashes hashes;
  EXPECT_FALSE(hashes.at(Index(0)));
  for (uint64_t i = 1; i <= StateHashes::kKept + 5; ++i) hashes.add(Index(i), i * 3);
  EXPECT_FALSE(hashes.at(Index(5)));
  EXPECT_EQ(hashes.at(Index(6)), 18u);
  EXPECT_FALSE(hashes.at(Index(StateHashes::kKept + 6)));
}

// A batch whose answer was lost comes again, perhaps behind a later one: each request is proposed once.
TEST(Receipts, EachNumberIsNewOnce) {
  using V = Receipts::Verdict;
  Receipts book;
  EXPECT_EQ(book.add(1, 100, 102), V::kNew);
  EXPECT_EQ(book.add(1, 100, 100), V::kNew);
  EXPECT_EQ(book.add(1, 100, 100), V::kKnown);
  EXPECT_EQ(book.add(1, 100, 102), V::kKnown);
  EXPECT_EQ(book.add(1, 100, 101), V::kNew);
  EXPECT_EQ(book.add(2, 50, 50), V::kNew);
  EXPECT_EQ(book.add(1, 100, 99), V::kNonsense) << "of an earlier term";
  EXPECT_EQ(book.add(1, 100, 100 + 2 * Receipts::kMaxMissing), V::kNonsense) << "no honest gap";
  EXPECT_EQ(book.add(1, 500, 500), V::kNew) << "started anew";
}

}  // namespace
}  // namespace quorate::server
