#include <set>

#include "core/raftlib/cluster.h"

namespace quorate::raftlib::test {
namespace {

using Change = MembershipChange;
using Error = Proposal::Error;

// The membership that the applied changes give, worked out from decode_change() alone.
Membership membership_at(const Cluster& cluster, uint64_t index) {
  std::set<NodeId> voters = {1, 2, 3}, learners;
  for (const auto& [at, entry] : cluster.log) {
    const std::optional<Change> change = decode_change(entry);
    if (!change || at > index) continue;
    EXPECT_EQ(change->context, "address " + std::to_string(change->node));
    voters.erase(change->node);
    learners.erase(change->node);
    if (change->type == Change::Type::kAddVoter) voters.insert(change->node);
    if (change->type == Change::Type::kAddLearner) learners.insert(change->node);
  }
  return {{voters.begin(), voters.end()}, {learners.begin(), learners.end()}};
}

void change_a_member(Cluster& cluster, NodeId leader) {
  const Membership now = cluster.node(leader).status().membership;
  Change change{cluster.chance(50) ? Change::Type::kAddVoter : Change::Type::kAddLearner,
                cluster.members.rbegin()->first + 1};
  if (!now.learners.empty())
    change = {Change::Type::kAddVoter, now.learners[0]};
  else if (now.voters.size() > 2 + cluster.below(3))
    change = {Change::Type::kRemove, now.voters[cluster.below(now.voters.size())]};
  change.context = "address " + std::to_string(change.node);
  if (cluster.node(leader).propose(change).error == Error::kNone && !cluster.members.contains(change.node))
    cluster.start(change.node);
}

void disturb(Cluster& cluster, std::map<std::pair<uint64_t, uint64_t>, std::string>* proposed) {
  const NodeId id = 1 + cluster.below(cluster.members.size()), leader = cluster.leader();
  const Member& member = cluster.members.at(id);
  if (cluster.chance(1)) cluster.isolated = cluster.chance(50) ? leader : 0;
  if (!member.node) return cluster.chance(20) ? cluster.start(id) : void();
  if (cluster.chance(1)) return cluster.crash(id);
  if (cluster.chance(20)) cluster.read(id);
  if (cluster.chance(10) && !member.unstored) cluster.node(id).compact(member.state);
  if (leader == 0) return;
  if (cluster.below(200) == 0) cluster.node(leader).transfer_leadership(id);
  if (cluster.chance(1)) change_a_member(cluster, leader);
  if (cluster.chance(70)) return;
  const std::string command = std::to_string(proposed->size()) + ";";
  const Proposal proposal = cluster.node(leader).propose(command);
  if (proposal.error == Error::kNone) (*proposed)[{proposal.index, proposal.term}] = command;
}

TEST(RaftLibrary, IsSafeUnderFaultsAndConvergesAfterThem) {
  uint64_t snapshots = 0, reads = 0, nodes = 0;
  constexpr uint64_t kSeeds = 100;
  for (uint64_t seed = 1; seed <= kSeeds && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    Cluster cluster(seed);
    cluster.fault_percent = seed % 12;
    std::map<std::pair<uint64_t, uint64_t>, std::string> proposed;
    for (int i = 0; i < 1500; ++i) {
      disturb(cluster, &proposed);
      cluster.tick();
    }
    cluster.fault_percent = cluster.isolated = 0;
    for (auto& [id, member] : cluster.members)
      if (!member.node) cluster.start(id);
    ASSERT_TRUE(cluster.run_until([&] {
      const NodeId leader = cluster.leader();
      if (leader == 0) return false;
      if (!cluster.members.at(leader).state.ends_with("last;")) cluster.node(leader).propose("last;");
      const Membership now = cluster.node(leader).status().membership;
      const auto has_last = [&](NodeId id) { return cluster.members.at(id).state.ends_with("last;"); };
      return std::all_of(now.voters.begin(), now.voters.end(), has_last) &&
             std::all_of(now.learners.begin(), now.learners.end(), has_last);
    }));
    for (const auto& [index, entry] : cluster.log) {
      if (entry.type != Entry::Type::kCommand || entry.data == "last;") continue;
      EXPECT_EQ(entry.data, (proposed[{index, entry.term}]));
    }
    for (const auto& [id, member] : cluster.members) {
      if (member.disk.snapshot.index == 0) continue;
      EXPECT_EQ(member.disk.snapshot.membership, membership_at(cluster, member.disk.snapshot.index));
    }
    snapshots += cluster.restored_snapshots;
    reads += cluster.served_reads;
    nodes += cluster.members.size();
  }
  EXPECT_GT(snapshots, 2 * kSeeds);
  EXPECT_GT(reads, 20 * kSeeds);
  EXPECT_GT(nodes, 4 * kSeeds);
}

TEST(RaftLibrary, RefusedProposalsReportWhy) {
  Cluster cluster(1, {7});
  EXPECT_EQ(cluster.node(7).propose("x").error, Error::kNotLeader);
  EXPECT_FALSE(cluster.node(7).read_index(1));
  ASSERT_TRUE(cluster.run_until([&] { return cluster.members.at(7).applied == 2; }));
  Node& node = cluster.node(7);
  EXPECT_EQ(node.propose(Change{Change::Type::kRemove, 7}).error, Error::kInvalid);
  EXPECT_EQ(node.propose(Change{Change::Type::kAddLearner, 7}).error, Error::kInvalid);
  EXPECT_EQ(node.propose(Change{Change::Type::kAddVoter, 0}).error, Error::kInvalid);
  EXPECT_FALSE(node.transfer_leadership(8));
  EXPECT_EQ(node.propose(Change{Change::Type::kAddLearner, 8}).error, Error::kNone);
  EXPECT_EQ(node.propose(Change{Change::Type::kAddLearner, 9}).error, Error::kBusy);
  EXPECT_EQ(node.propose("").error, Error::kNone);
  EXPECT_TRUE(cluster.run_until([&] { return cluster.members.at(7).applied == 4; }));
}

TEST(RaftLibrary, TheLeaderShowsWhenALearnerHasCaughtUp) {
  Cluster cluster(1, {1});
  Node& leader = cluster.node(1);
  const auto commit = [&](const Proposal& proposal) {
    return proposal.error == Error::kNone &&
           cluster.run_until([&] { return leader.status().applied_index >= proposal.index; });
  };
  ASSERT_TRUE(cluster.run_until([&] { return leader.status().applied_index == 2; }));
  EXPECT_EQ(leader.match_index(1), std::nullopt);
  EXPECT_EQ(leader.match_index(2), std::nullopt);

  ASSERT_TRUE(commit(leader.propose(Change{Change::Type::kAddLearner, 2})));
  ASSERT_TRUE(commit(leader.propose("before it runs;")));
  EXPECT_EQ(leader.match_index(2), 0u);
  cluster.start(2);
  ASSERT_TRUE(cluster.run_until([&] { return leader.match_index(2) == 4u; }));
  const StoredState& disk = cluster.members.at(2).disk;
  EXPECT_EQ(disk.snapshot.index + disk.entries.size(), 4u);
  EXPECT_EQ(cluster.node(2).match_index(1), std::nullopt);

  cluster.isolated = 2;
  ASSERT_TRUE(commit(leader.propose("sent, but not received;")));
  EXPECT_EQ(leader.match_index(2), 4u);
  cluster.isolated = 0;
  ASSERT_TRUE(cluster.run_until([&] { return leader.match_index(2) == leader.status().commit_index; }));

  ASSERT_TRUE(commit(leader.propose(Change{Change::Type::kAddVoter, 2})));
  EXPECT_TRUE(cluster.run_until([&] { return leader.match_index(2) == 6u; }));
  ASSERT_TRUE(commit(leader.propose(Change{Change::Type::kRemove, 2})));
  EXPECT_TRUE(cluster.run_until([&] { return !leader.match_index(2); }));
}

TEST(RaftLibrary, WrongOptionsAndStatesThrow) {
  const StoredState good = bootstrap({1, 2});
  for (const Options& options : {Options{0, 1}, Options{1, 0}, Options{1, 1, 0}, Options{1, 1, 10, 29},
                                 Options{1, 1, 10, 100, 0}, Options{1, 1, 10, 100, 1, 2u << 20}})
    EXPECT_THROW(Node(options, good), std::invalid_argument);
  std::vector<StoredState> states(5, good);
  states[0].entries = {{3, 1}};
  states[1].entries = {{2, 2}, {3, 1}};
  states[2].entries = {{2, 1, static_cast<Entry::Type>(3)}};
  states[3].snapshot.membership.learners = {1};
  states[4].snapshot.index = 0;
  for (const StoredState& state : states) EXPECT_THROW(Node({1, 1}, state), std::invalid_argument);
  EXPECT_THROW(bootstrap({}), std::invalid_argument);
  EXPECT_THROW(bootstrap({0, 1}), std::invalid_argument);
}

TEST(RaftLibrary, CallsInTheWrongOrderThrowAndChangeNothing) {
  Node node({1, 1}, bootstrap({1}));
  EXPECT_THROW(node.advance(), std::logic_error);
  while (!node.ready()) node.tick();
  EXPECT_THROW(node.ready(), std::logic_error);
  EXPECT_THROW(node.compact(""), std::logic_error);
  do {
    node.advance();
  } while (node.ready());
  EXPECT_EQ(node.status().leader, 1u);
}

// The message in which a leader sends its first snapshot to the new node 2.
std::string snapshot_message() {
  Cluster cluster(1, {1});
  cluster.run_until([&] { return cluster.members.at(1).applied == 2; });
  Node& leader = cluster.node(1);
  Node joiner({2, 1}, {});
  leader.propose(Change{Change::Type::kAddLearner, 2});
  for (int i = 0; i < 100; ++i) {
    leader.tick();
    for (; const std::optional<Ready> ready = leader.ready(); leader.advance()) {
      for (const Message& message : ready->messages) {
        if (message.bytes.ends_with("first;")) return message.bytes;
        joiner.step(1, message.bytes);
      }
    }
    for (; const std::optional<Ready> ready = joiner.ready(); joiner.advance())
      for (const Message& message : ready->messages) leader.step(2, message.bytes);
  }
  return {};
}

TEST(RaftLibrary, ADamagedMessageIsIgnored) {
  const std::string message = snapshot_message();
  ASSERT_FALSE(message.empty());
  Node node({2, 1}, {});
  for (size_t i = 0; i < message.size(); ++i) {
    EXPECT_FALSE(node.step(1, message.substr(0, i))) << i;
    for (int bit = 0; bit < 8; ++bit) {
      std::string damaged = message;
      damaged[i] = static_cast<char>(damaged[i] ^ (1 << bit));
      EXPECT_FALSE(node.step(1, damaged)) << i;
    }
  }
  EXPECT_FALSE(node.ready());
}

// Nodes of every later version must understand these bytes.
TEST(RaftLibrary, ASnapshotMessageOfTheFirstVersionIsInstalled) {
  const std::string message =
      "\x0a\x14\x40\xd9\xbc\xb7\x01\x0a\x0d\x08\x0c\x10\x02\x8a\x01\x06\x08\x01\x10\x01\x20\x01"
      "\x18\xaa\xab\xe1\xd5\x0a\x12\x06"
      "first;";
  Node node({2, 1}, {});
  EXPECT_TRUE(node.step(1, message));
  Snapshot restored;
  for (; const std::optional<Ready> ready = node.ready(); node.advance())
    if (ready->restore_snapshot && ready->replacement) restored = ready->replacement->snapshot;
  EXPECT_EQ(restored.data, "first;");
  EXPECT_EQ(restored.membership, (Membership{{1}, {}}));
}

}  // namespace
}  // namespace quorate::raftlib::test
