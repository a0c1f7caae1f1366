// The decisions of `quoratectl kubernetes-pod`.
#include <gtest/gtest.h>

#include "tools/ctl/statefulset/plan.h"

namespace quorate::ctl::statefulset {
namespace {

using enum PodState;

const Pods kPods{"db", "db-{n}.svc", false, 2379, 2380, 2381};
constexpr uint64_t kClusterId = 7;

// The pod with ordinal N is the member 100 + N.
pb::MemberListResponse cluster_of(int size) {
  pb::MemberListResponse list;
  list.mutable_header()->set_cluster_id(kClusterId);
  for (int ordinal = 0; ordinal < size; ++ordinal) {
    pb::Member* member = list.add_members();
    member->set_id(100 + ordinal);
    member->set_name(kPods.name(ordinal));
    member->add_peerurls(kPods.peer_url(ordinal));
  }
  return list;
}

Step::Kind step(const View& view) { return next_start_step(kPods, view).kind; }

TEST(PodPlan, OnlyTheFirstPodFoundsAndOnlyIfAllOthersReportThatTheyAreEmpty) {
  for (int ordinal = 0; ordinal < 3; ++ordinal) {
    for (int states = 0; states < 3 * 3 * 3 * 3; ++states) {
      View view{.ordinal = ordinal, .replicas = 3};
      for (int rest = states; view.pods.size() < 4; rest /= 3) view.pods.push_back(PodState{rest % 3});
      const bool may_found =
          ordinal == 0 && view.pods[1] == kEmpty && view.pods[2] == kEmpty && view.pods[3] != kRunning;
      EXPECT_EQ(step(view), may_found ? Step::kFound : Step::kWait) << ordinal << " " << states;
    }
  }
}

TEST(PodPlan, AnEmptyPodWaitsForKubernetes) {
  EXPECT_EQ(step({.pods = {kEmpty, kEmpty, kEmpty}}), Step::kWait);
  EXPECT_EQ(step({.ordinal = 3, .replicas = 3, .cluster = cluster_of(3)}), Step::kWait);
  EXPECT_EQ(step({.ordinal = 3, .replicas = kMaxReplicas + 1, .cluster = cluster_of(3)}), Step::kWait);
}

TEST(PodPlan, AnEmptyPodReplacesItsFormerMember) {
  const Step first = next_start_step(kPods, {.ordinal = 0, .replicas = 3, .cluster = cluster_of(3)});
  EXPECT_EQ(first.kind, Step::kRemoveMember);
  EXPECT_EQ(first.member, 100u);
  EXPECT_EQ(step({.ordinal = 3, .replicas = 5, .cluster = cluster_of(3)}), Step::kJoin);
}

TEST(PodPlan, DataIsDeletedOnlyIfItsOwnClusterHasRemovedTheMember) {
  View view{.ordinal = 3, .has_data = true, .identity = Identity{kClusterId, 103}};
  EXPECT_EQ(step(view), Step::kStart);
  view.cluster = cluster_of(4);
  EXPECT_EQ(step(view), Step::kStart);
  view.cluster = cluster_of(3);
  EXPECT_EQ(step(view), Step::kDiscardData);
  view.identity->cluster_id = kClusterId + 1;
  EXPECT_EQ(step(view), Step::kRefuse);
  view.identity.reset();
  EXPECT_EQ(step(view), Step::kStart);
}

TEST(PodPlan, ASurvivorGoesOnOnlyIfThePodsThatMayHaveDataAreNoMajority) {
  for (int replicas = 1; replicas <= 5; ++replicas) {
    for (int states = 0; states < 3 * 3 * 3 * 3; ++states) {
      View view{.has_data = true, .replicas = replicas, .pods = {kAbsent}, .is_survivor = true};
      for (int rest = states; std::ssize(view.pods) < replicas; rest /= 3)
        view.pods.push_back(PodState{rest % 3});
      const int64_t with_data = replicas - std::ranges::count(view.pods, kEmpty);
      EXPECT_EQ(step(view) == Step::kRecover, replicas == 1 || with_data <= replicas / 2)
          << replicas << " " << states;
      view.cluster = cluster_of(replicas);
      EXPECT_EQ(step(view), Step::kStart);
    }
  }
  EXPECT_EQ(step({.has_data = true, .pods = {kAbsent, kEmpty, kEmpty}, .is_survivor = true}), Step::kWait);
}

TEST(PodPlan, AnUnrelatedClusterBehindAStaleAddressIsLeftAlone) {
  pb::MemberListResponse other = cluster_of(1);
  other.mutable_members(0)->set_peerurls(0, "http://elsewhere:2380");
  EXPECT_EQ(step({.replicas = 3, .cluster = other}), Step::kWait);
  EXPECT_EQ(step({.has_data = true, .identity = Identity{9, 9}, .cluster = other}), Step::kStart);
}

TEST(PodPlan, TheLeaderPromotesStartedLearnersAndRemovesSurplusPods) {
  pb::MemberListResponse list = cluster_of(6);
  for (const int learner : {1, 2, 4}) list.mutable_members(learner)->set_islearner(true);
  list.mutable_members(2)->clear_name();
  list.mutable_members(5)->set_peerurls(0, "http://added-by-hand:2380");
  const MemberChanges changes = member_changes(kPods, list, 3);
  EXPECT_EQ(changes.promote, std::vector<uint64_t>{101});
  EXPECT_EQ(changes.remove, (std::vector<uint64_t>{103, 104}));
  EXPECT_TRUE(member_changes(kPods, list, 0).remove.empty());
  EXPECT_TRUE(member_changes(kPods, list, std::nullopt).remove.empty());
}

}  // namespace
}  // namespace quorate::ctl::statefulset
