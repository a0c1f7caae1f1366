// The rules that let elections, transfers and reads finish with slow disks and networks.
#include "core/raft/solo.h"

namespace quorate::raft::testing::slow {
namespace {

constexpr uint32_t kTimeout = Options().election_ticks;
const MemberId kTwo(2), kThree(3);

void tick(Node& node, uint32_t ticks) {
  for (uint32_t i = 0; i < ticks; ++i) node->tick();
}

void win_pre_vote(Node& node) {
  node->campaign();
  node->step(kTwo, PreVoteResponse{node->term(), node->term() + 1, true, {}, {}});
  node.pump();
}

uint32_t ticks_until_pre_vote(Node& node) {
  uint32_t ticks = 0;
  for (; node->role() != RoleKind::kPreCandidate && ticks < 100 * kTimeout; ++ticks) node->tick();
  return ticks;
}

Node timed_out_candidate() {
  Node node = solo(3, 1);
  win_pre_vote(node);
  node.finish_writes();
  ticks_until_pre_vote(node);
  return node;
}

TEST(SlowElection, TheTimerStartsWhenTheVoteIsDurableAndGrowsByTheSync) {
  for (const bool is_candidate : {true, false}) {
    Node node = solo(3, 1);
    is_candidate ? win_pre_vote(node) : node->step(kTwo, VoteRequest{Term(2), Index(1), Term(1)});
    node.pump();
    tick(node, (is_candidate ? 2 : 50) * kTimeout);
    node.finish_writes();
    EXPECT_NEAR(ticks_until_pre_vote(node), (is_candidate ? 3 : 4) * kTimeout, Options().jitter_ticks);
  }
}

TEST(SlowElection, AVoterRefusesPreVotesOnlyWhileItSyncs) {
  Node node = solo(3, 1);
  node->campaign();
  node->step(kTwo, VoteRequest{Term(2), Index(1), Term(1)});
  for (const bool is_durable : {false, true}) {
    node->step(kThree, PreVoteRequest{Term(3), Index(1), Term(1)});
    EXPECT_EQ(sent<PreVoteResponse>(node).at(0).granted, is_durable);
  }
}

TEST(SlowElection, AVoteEndsTheVotersOwnPreVote) {
  Node node = solo(3, 2);
  node->campaign();
  node->step(kTwo, VoteRequest{Term(2), Index(1), Term(1)});
  node->step(kTwo, PreVoteResponse{Term(2), Term(3), true, {}, {}});
  EXPECT_EQ(node->term(), Term(2));
}

TEST(SlowElection, ALateVoteElectsOnlyOnce) {
  Node node = timed_out_candidate();
  node->step(kTwo, VoteResponse{Term(2), true, {}, {}});
  EXPECT_TRUE(node->is_leader());
  node->resign();
  node->step(kThree, VoteResponse{Term(2), true, {}, {}});
  EXPECT_EQ(node->role(), RoleKind::kFollower);
}

TEST(SlowElection, ALeaderOrANewTermVoidsLateVotes) {
  for (const bool has_leader : {true, false}) {
    Node node = timed_out_candidate();
    has_leader ? node->step(kThree, append(2, 1, 1, {})) : node->learn_term(Term(3));
    node->step(kTwo, VoteResponse{node->term(), true, {}, {}});
    EXPECT_EQ(node->role(), RoleKind::kFollower);
  }
}

TEST(SlowElection, OnlyFailedVotesWidenTheTimerUntilThereIsALeader) {
  Node node = solo(3, 1);
  node->set_priority(kTwo, 9);  // so this member has rank 3
  const auto vote = [&] {
    win_pre_vote(node);
    node.finish_writes();
    return ticks_until_pre_vote(node);
  };
  tick(node, 100 * kTimeout);  // a partition
  EXPECT_NEAR(vote(), 132, 2);
  EXPECT_NEAR(vote(), 213, 8);
  for (int i = 0; i < 10; ++i) EXPECT_NEAR(vote(), 295, 15);
  node->step(kThree, append(node->term().value, 1, 1, {}));
  EXPECT_NEAR(vote(), 132, 2);
}

TEST(SlowElection, VotesThatKeepSplittingWidenTheTimerOfARefusedCandidate) {
  Node node = solo(2, 1);
  node->set_priority(kTwo, 9);  // so this member has rank 3
  const auto split = [&] {
    win_pre_vote(node);
    node.finish_writes();
    node->step(kTwo, VoteResponse{node->term(), false, {}, {}});
    return ticks_until_pre_vote(node);
  };
  EXPECT_NEAR(split(), 12, 2);
  EXPECT_NEAR(split(), 123, 8);
  EXPECT_NEAR(split(), 205, 15);
}

TEST(SlowTransfer, WaitsForTheMajorityButNotForEver) {
  for (const bool commits : {true, false}) {
    Node node = solo(3, 1);
    lead(node, 3);
    sent<AppendEntries>(node);
    ASSERT_TRUE(node->transfer_leadership(kTwo));
    uint32_t timeouts = 0;
    for (; node->as_leader()->transfer_to && timeouts < 20; ++timeouts) {
      if (commits && timeouts == 3) node->step(kThree, AppendResponse{Term(2), false, Index(2), {}, {}});
      node->step(kThree, HeartbeatResponse{Term(2), 0});
      tick(node, kTimeout);
    }
    EXPECT_EQ(timeouts, commits ? 4u : 8u);
  }
}

TEST(SlowRead, AResponseServesEarlierReadsButNoLaterOne) {
  Node node = solo(3, 2);
  node->step(kTwo, append(2, 1, 1, {}));
  std::vector<uint64_t> ids;
  for (uint64_t context = 1; context <= 3; ++context) {
    ASSERT_TRUE(node->read_index(context));
    ids.push_back(sent<ReadIndexRequest>(node).at(0).id);
  }
  node->step(kTwo, ReadIndexResponse{Term(2), ids[1], Index(1)});
  std::vector<uint64_t> served;
  for (const ReadState& read : node.pump().reads) served.push_back(read.context);
  EXPECT_EQ(served, (std::vector<uint64_t>{1, 2}));
}

}  // namespace
}  // namespace quorate::raft::testing::slow
