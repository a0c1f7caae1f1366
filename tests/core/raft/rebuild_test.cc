// A member whose state machine is not to be trusted takes a snapshot that it would not need otherwise.
#include "core/raft/solo.h"

namespace quorate::raft::testing {
namespace {

// Member 1 follows member 2 in term 3, with entries 2..9 committed and applied.
Node following() {
  Node node = solo(3, 3, {2, 2, 2, 3, 3, 3, 3, 3});
  node->step(MemberId(2), append(3, 9, 3, {}, 9));
  node.pump();
  node.finish_writes();
  node.pump();
  return node;
}

TEST(Rebuild, HandsOutNothingUntilASnapshotIsThere) {
  Node node = following();
  ASSERT_EQ(node->applied_index(), Index(9));
  node->rebuild();
  node->step(MemberId(2), append(3, 9, 3, {entry(10, 3, "ten")}, 10));
  node.pump();
  node.finish_writes();
  node.pump();
  EXPECT_EQ(node->commit_index(), Index(10));
  EXPECT_EQ(node->released_index(), Index(9));
  EXPECT_EQ(node->durable_index(), Index(10)) << "it goes on to acknowledge";
}

TEST(Rebuild, GoesBackToTheSnapshotAndHandsOutWhatFollowsAgain) {
  Node node = following();
  const SnapshotMeta snapshot{Index(6), Term(3), node->config()};
  // Without the need for one it is refused.
  node->step(MemberId(2), InstallSnapshot{Term(3), snapshot});
  EXPECT_EQ(sent<SnapshotStatus>(node, false).at(0).outcome, SnapshotOutcome::kNotNeeded);

  node->rebuild();
  const CoreSnapshot before = snapshot_of(node.core());
  node->step(MemberId(2), InstallSnapshot{Term(3), snapshot});
  Ready ready = node->take_ready();
  ASSERT_EQ(ready.snapshot_offers.size(), 1u);
  ASSERT_TRUE(node->install_snapshot(snapshot));
  EXPECT_FALSE(node->rebuilding());
  EXPECT_EQ(node->applied_index(), Index(6));
  EXPECT_EQ(check_delta(before, node.core()), "") << "no promise is broken";
  ready = node->take_ready();
  ASSERT_TRUE(ready.append && ready.append->base);
  EXPECT_EQ(ready.append->base->index, Index(6));
  ASSERT_EQ(ready.committed.size(), 3u);
  EXPECT_EQ(ready.committed.front().index, Index(7));
  EXPECT_EQ(ready.committed.back().index, Index(9));
  EXPECT_EQ(check_basic(node.core()), "");
}

// The disk is an old copy, with entries of term 2 where the leader had its own acknowledged.
TEST(SetBack, AHeartbeatCommitsOnlyWhatIsKnownToBeTheLeaders) {
  Node node = solo(3, 2, {2, 2, 2, 2});
  node->step(MemberId(2), Heartbeat{Term(3), Index(5), 0});
  EXPECT_EQ(node->commit_index(), Index(1));
  node->step(MemberId(2), append(3, 3, 2, {}));
  node->step(MemberId(2), Heartbeat{Term(3), Index(5), 0});
  EXPECT_EQ(node->commit_index(), Index(3));
  node->step(MemberId(3), append(4, 1, 1, {}));
  node->step(MemberId(3), Heartbeat{Term(4), Index(5), 0});
  EXPECT_EQ(node->commit_index(), Index(3));
  node->step(MemberId(3), append(4, 3, 2, {entry(4, 4), entry(5, 4)}));
  node->step(MemberId(3), Heartbeat{Term(4), Index(5), 0});
  EXPECT_EQ(node->commit_index(), Index(5));
}

TEST(SetBack, ALeaderFindsAgainWhereALogOfTheSameLengthParts) {
  Node node = solo(3, 2, {2, 2});
  lead(node, 3);
  sent<AppendEntries>(node);
  const Index last = node->log().last().index;
  node->step(MemberId(2), AppendResponse{node->term(), false, last, {}, {}});
  sent<AppendEntries>(node);
  node->recheck_log(MemberId(2), last);
  EXPECT_EQ(sent<AppendEntries>(node).at(0).prev_index, last);
  node->step(MemberId(2), AppendResponse{node->term(), true, last, last, Term(2)});
  const AppendEntries again = sent<AppendEntries>(node).at(0);
  EXPECT_EQ(again.prev_index, Index(3));
  EXPECT_EQ(again.entries.size(), 1u);
}

TEST(Rebuild, TellsAgainWhatBecameOfMembershipChanges) {
  Node node = solo(3, 3, {3});
  const ConfChange add{.items = {{ChangeItem::Kind::kAddLearner, MemberId(9)}}};
  Entry change{Term(3), Index(3), EntryType::kConfChange, encode_conf_change(add)};
  node->step(MemberId(2), append(3, 2, 3, {change, entry(4, 3)}, 4));
  node.pump();
  node.finish_writes();
  node.pump();
  ASSERT_TRUE(node->config().learners.contains(MemberId(9)));
  Config before = node->config();
  before.learners.erase(MemberId(9));
  node->rebuild();
  ASSERT_TRUE(node->install_snapshot({Index(2), Term(3), before}));
  const Ready ready = node->take_ready();
  ASSERT_EQ(ready.config_changes.size(), 1u);
  EXPECT_EQ(ready.config_changes[0].index, Index(3));
  EXPECT_EQ(ready.config_changes[0].error, nullptr);
  EXPECT_TRUE(node->config().learners.contains(MemberId(9))) << "the configuration does not go back";
}

// A member that lost its state in a restart knows of a change from before its log only what it had noted.
TEST(Rebuild, LearnsWhoVotesFromTheSnapshot) {
  Node node = following();
  Config config = node->config();
  config.voters.insert(MemberId(9));
  node->rebuild();
  ASSERT_TRUE(node->install_snapshot({Index(6), Term(3), config}));
  EXPECT_TRUE(node->config().is_voter(MemberId(9)));
}

TEST(Rebuild, TakesNoSnapshotFromBeforeItsLog) {
  Node node = following();
  node->compact(Index(7));
  node->rebuild();
  EXPECT_FALSE(node->install_snapshot({Index(6), Term(3), node->config()}));
  EXPECT_TRUE(node->rebuilding());
}

}  // namespace
}  // namespace quorate::raft::testing
