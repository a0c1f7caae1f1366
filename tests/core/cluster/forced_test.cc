// The revision of a member that is started with --force-new-cluster.
#include "core/cluster/rig_test.h"

namespace quorate::test::forced {
namespace {

constexpr int64_t kBump = kDefaultRevisionBump, kRevision = 2;

class Forced : public RigTest {
 protected:
  explicit Forced(size_t members = 3) : RigTest(members) {}

  void SetUp() override {
    start_all();
    ASSERT_TRUE(put(0, "key", "value"));
    rig.time.run_for(6 * kSecond);  // members must have been connected for a while before one is added
  }
  void kill_all() {
    for (size_t i = 0; i < rig.size(); ++i) {
      if (rig.member(i).running()) rig.kill(i);
    }
  }
  // The revision with which the member first admits clients.
  int64_t force(size_t i) {
    kill_all();
    rig.member(i).options.force_new_cluster = true;
    EXPECT_TRUE(rig.start(i).ok());
    EXPECT_TRUE(runs_until([&] { return rig.member(i).serving; })) << rig.logs();
    const int64_t revision = server(i).state().store().revision();
    EXPECT_TRUE(rig.run_until_ready()) << rig.logs();
    EXPECT_EQ(get(i, "key"), "value");
    return revision;
  }
};

class ForcedPair : public Forced {
 protected:
  ForcedPair() : Forced(2) {}
};

TEST_F(Forced, ASurvivorOfALostMajorityBumpsOnce) {
  EXPECT_EQ(force(0), kRevision + kBump);
  EXPECT_EQ(server(0).state().store().compacted(), kRevision + kBump);
  EXPECT_EQ(force(0), kRevision + kBump) << "the flag has stayed";
}

TEST_F(Forced, NoClientIsAdmittedWhileAPowerCutCouldUndoTheStart) {
  kill_all();
  rig.member(0).options.force_new_cluster = true;
  ASSERT_TRUE(rig.start(0).ok());
  ASSERT_TRUE(runs_until([&] { return rig.member(0).serving; })) << rig.logs();
  rig.power_cut(0, PowerCut::keep_none());
  rig.member(0).options.force_new_cluster = false;
  ASSERT_TRUE(rig.start(0).ok());
  EXPECT_EQ(server(0).state().store().revision(), kRevision + kBump);
  EXPECT_TRUE(rig.run_until_ready()) << rig.logs();
}

TEST_F(Forced, TheOperatorChoosesTheBump) {
  rig.member(0).options.force_bump = 0;
  EXPECT_EQ(force(0), kRevision);
  EXPECT_LT(server(0).state().store().compacted(), kRevision);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "those are used again", rig.logs());
  rig.member(1).options.force_bump = 77;
  EXPECT_EQ(force(1), kRevision + 77);
  rig.member(2).options.force_new_cluster = true;
  rig.member(2).options.force_bump = UINT64_MAX;
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "--bump-revision is too large", rig.start(2).text());
}

TEST_F(ForcedPair, OneOfTwoVotersKeepsItsRevision) { EXPECT_EQ(force(0), kRevision); }

TEST_F(ForcedPair, ALearnerBumpsAndMakesNoVoterBump) {
  const size_t learner = add(true, 0);
  ASSERT_TRUE(rig.start(learner).ok());
  ASSERT_TRUE(rig.run_until_ready());
  EXPECT_EQ(force(0), kRevision);
  EXPECT_EQ(force(learner), kRevision + kBump);
}

TEST(ForcedStart, OfAnEngineWithoutFilesBecomesReady) {
  ClusterRig rig({.engine = "memory"});
  rig.start_all();
  ASSERT_TRUE(rig.run_until_ready());
  for (size_t i = 0; i < 3; ++i) rig.kill(i);
  rig.member(0).options.force_new_cluster = true;
  ASSERT_TRUE(rig.start(0).ok() && rig.run_until_ready()) << rig.logs();
  EXPECT_EQ(static_cast<server::Server&>(*rig.member(0).node).state().store().revision(), 1 + kBump);
}

TEST(ForcedStart, ThatIsCutShortAndRepeatedLeavesOneBumpOrTwo) {
  for (uint64_t operation = 1;; ++operation) {
    SCOPED_TRACE(operation);
    ClusterRig rig({.seed = operation});
    rig.start_all();
    ASSERT_TRUE(rig.run_until_ready());
    for (size_t i = 0; i < 3; ++i) rig.kill(i);
    ClusterRig::Member& member = rig.member(0);
    member.options.force_new_cluster = true;
    member.files->fail_power_at(operation);
    if (rig.start(0).ok())
      rig.time.run_until([&] { return member.ready || member.files->power_failed(); }, 10 * kSecond);
    const bool was_cut = member.files->power_failed();
    rig.power_cut(0, PowerCut::random(operation));
    member.files->fail_power_at(0);
    ASSERT_TRUE(rig.start(0).ok() && rig.run_until_ready()) << rig.logs();
    const int64_t bumps = static_cast<server::Server&>(*member.node).state().store().revision() / kBump;
    ASSERT_TRUE(bumps == 1 || (was_cut && bumps == 2)) << bumps << "\n" << rig.logs();
    if (!was_cut) return;
  }
}

}  // namespace
}  // namespace quorate::test::forced
