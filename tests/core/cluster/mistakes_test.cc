// A forgotten --force-new-cluster, a lost directory, and repairs that have no source.
#include "core/cluster/rig_test.h"

namespace quorate::test {
namespace {

class MistakesTest : public RigTest {
 protected:
  bool logged(std::string_view text) const { return rig.logs().find(text) != std::string::npos; }
  size_t members_at(size_t i) { return server(i).state().membership.members().size(); }
  void kill_all() {
    for (size_t i = 0; i < rig.size(); ++i) {
      if (rig.member(i).running()) rig.kill(i);
    }
  }
  void restart_first(bool forces) {
    if (rig.member(0).running()) rig.power_cut(0, PowerCut::keep_none());
    rig.member(0).options.force_new_cluster = forces;
    const plugin::Status status = rig.start(0);
    ASSERT_TRUE(status.ok()) << status.text();
  }
  void force() {
    start_all();
    ASSERT_TRUE(put(0, "key", "value"));
    kill_all();
    restart_first(true);
    ASSERT_TRUE(rig.run_until_ready());
  }
  size_t join(bool is_learner) {
    const size_t fresh = add(is_learner, 0);
    EXPECT_TRUE(rig.start(fresh).ok());
    rig.time.run_for(8 * kSecond);
    return fresh;
  }
  // The first member has been forced, and has one other voter again. Returns that.
  size_t force_and_add_peer() {
    force();
    const size_t peer = join(false);
    EXPECT_TRUE(put(peer, "key", "two voters")) << last_text;
    return peer;
  }
  void expect_forced(const std::string& value) {
    restart_first(true);
    ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
    EXPECT_EQ(members_at(0), 1u);
    EXPECT_EQ(get(0, "key"), value);
    EXPECT_TRUE(put(0, "other", "value")) << last_text;
  }
  void expect_no_leader_despite_flag() {
    restart_first(true);
    rig.time.run_for(120 * kSecond);
    EXPECT_FALSE(put(0, "key", "split"));
    EXPECT_TRUE(logged(kFlagIgnored));
  }
  // The first member's log gets the change, and no member commits it.
  template <typename Request>
  void leave_uncommitted(size_t peer, const std::string& method, const Request& request) {
    if (rig.leader() != 0) {
      (void)ask<api::MoveLeaderResponse>(
          peer, "/etcdserverpb.Maintenance/MoveLeader",
          api::MoveLeaderRequest{.targetID = server(0).state().membership.self});
    }
    rig.time.run_for(8 * kSecond);
    ASSERT_EQ(rig.leader(), 0u);
    const Index before = server(0).storage().raft->log().last().index;
    const auto call = rig.client().call(rig.member(0).client_url, method, request, 10 * kSecond);
    ASSERT_TRUE(runs_until([&] { return server(0).storage().raft->log().last().index > before; }))
        << call->text;
    rig.kill(peer);
    rig.time.run_for(kSecond / 10);
    ASSERT_EQ(server(0).storage().raft->log().at(before + 1).type, raft::EntryType::kConfChange);
    ASSERT_EQ(server(0).storage().raft->commit_index(), before);
  }
  void start_single() {
    rig.member(0).options.initial_cluster.resize(1);
    restart_first(false);
    ASSERT_TRUE(rig.run_until_ready());
    for (int i = 0; i < 50; ++i) ASSERT_TRUE(put(0, "key", "value"));
  }
  static constexpr char kFlagIgnored[] = "--force-new-cluster is ignored";
};

TEST_F(MistakesTest, AForgottenFlagStaysUsedUpAfterTheLogIsTrimmed) {
  rig.member(0).options.max_request_bytes = 16 << 10;
  rig.member(0).options.wal_segment_bytes = 64 << 10;
  force();
  join(false);
  const size_t last = join(false);
  for (int round = 0; round < 3; ++round) {
    restart_first(true);
    ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
    ASSERT_EQ(members_at(0), 3u);
    const std::string value(8000, static_cast<char>('a' + round));
    for (int i = 0; i < 30; ++i) ASSERT_TRUE(put(0, "key", value)) << last_text;
    EXPECT_TRUE(get(last, "key") == value);
    rig.time.run_for(8 * kSecond);
  }
}

TEST_F(MistakesTest, SilenceNeverForcesOneOfThreeVotersButAStartWithoutTheFlagRenewsIt) {
  force();
  join(false);
  join(false);
  kill_all();
  expect_no_leader_despite_flag();
  EXPECT_TRUE(logged("once without the flag"));
  restart_first(false);
  restart_first(true);
  ASSERT_TRUE(rig.run_until_ready());
  EXPECT_EQ(members_at(0), 1u);
  EXPECT_EQ(get(0, "key"), "value");
}

TEST_F(MistakesTest, TheSurvivorOfTwoVotersIsForcedAgainAndAgain) {
  force();
  // As in Pacemaker's agent, the peer may be promoted from a learner, and may die before that.
  for (const std::string role : {"voter", "promoted", "learner"}) {
    const size_t peer = join(role != "voter");
    if (role == "promoted") {
      (void)ask<api::MemberPromoteResponse>(0, "/etcdserverpb.Cluster/MemberPromote",
                                            api::MemberPromoteRequest{.ID = added});
      ASSERT_EQ(last_code, api::GrpcCode::kOk) << last_text;
    }
    ASSERT_TRUE(put(0, "key", role)) << last_text;
    rig.kill(peer);
    ASSERT_NO_FATAL_FAILURE(expect_forced(role)) << role;
  }
  EXPECT_FALSE(logged(kFlagIgnored));
}

TEST_F(MistakesTest, APeerWhoseMachineIsGoneIsSilent) {
  const size_t peer = force_and_add_peer();
  rig.net.block(rig.member(0).name, rig.member(peer).name);
  rig.net.block(rig.member(peer).name, rig.member(0).name);
  rig.kill(peer);
  expect_forced("two voters");
}

TEST_F(MistakesTest, APeerThatRunsOrStartsWithinFiveSecondsIsKept) {
  const size_t peer = force_and_add_peer();
  for (const bool is_late : {false, true}) {
    if (is_late) rig.kill(peer);
    restart_first(true);
    rig.time.run_for(is_late ? 4 * kSecond + kSecond / 2 : kSecond / 10);
    EXPECT_EQ(rig.member(0).joined(), !is_late) << "only silence delays the start";
    ASSERT_TRUE(!is_late || rig.start(peer).ok());
    ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
    EXPECT_EQ(members_at(0), 2u);
    EXPECT_TRUE(put(peer, "key", "still two")) << last_text;
  }
  rig.kill(peer);
  expect_forced("still two");
}

TEST_F(MistakesTest, APeerThatCallsButCannotBeReachedIsKept) {
  const size_t peer = force_and_add_peer();
  api::MemberUpdateRequest update{.ID = added};
  wire::Arena urls;
  update.peerURLs.push_back(urls, rig.add_machine().peer_url);
  (void)ask<api::MemberUpdateResponse>(0, "/etcdserverpb.Cluster/MemberUpdate", update);
  ASSERT_EQ(last_code, api::GrpcCode::kOk) << last_text;
  rig.time.run_for(kSecond);
  restart_first(true);
  rig.time.run_for(20 * kSecond);
  EXPECT_EQ(members_at(0), 2u);
  EXPECT_EQ(members_at(peer), 2u);
  EXPECT_TRUE(logged(kFlagIgnored));
}

TEST_F(MistakesTest, ARunningLearnerIsKept) {
  force();
  join(true);
  restart_first(true);
  rig.time.run_for(20 * kSecond);
  EXPECT_EQ(members_at(0), 2u);
}

TEST_F(MistakesTest, APeerThatBeganEmptyWithTheFlagIsNeverForced) {
  force();
  const size_t peer = add(false, 0);
  rig.member(peer).options.force_new_cluster = true;
  ASSERT_TRUE(rig.start(peer).ok());
  ASSERT_TRUE(rig.run_until_ready());
  kill_all();
  ASSERT_TRUE(rig.start(peer).ok());
  rig.time.run_for(120 * kSecond);
  EXPECT_FALSE(put(peer, "key", "split"));
  EXPECT_EQ(members_at(peer), 2u);
}

// The peer may have committed the entry, and then has a majority without the first member.
TEST_F(MistakesTest, AnUnappliedThirdVoterPreventsASecondForce) {
  const size_t peer = force_and_add_peer();
  api::MemberAddRequest request;
  wire::Arena urls;
  request.peerURLs.push_back(urls, rig.add_machine().peer_url);
  ASSERT_NO_FATAL_FAILURE(leave_uncommitted(peer, "/etcdserverpb.Cluster/MemberAdd", request));
  expect_no_leader_despite_flag();
}

TEST_F(MistakesTest, ItsOwnUnappliedRemovalPreventsASecondForce) {
  const size_t peer = force_and_add_peer();
  ASSERT_NO_FATAL_FAILURE(
      leave_uncommitted(peer, "/etcdserverpb.Cluster/MemberRemove",
                        api::MemberRemoveRequest{.ID = server(0).state().membership.self}));
  expect_no_leader_despite_flag();
}

TEST_F(MistakesTest, AStopWhileThePeerIsAwaitedChangesNothing) {
  const size_t peer = force_and_add_peer();
  kill_all();
  restart_first(true);
  rig.time.run_for(2 * kSecond);
  ASSERT_TRUE(rig.stop(0));
  ASSERT_TRUE(rig.start(peer).ok());
  restart_first(true);
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  EXPECT_EQ(members_at(0), 2u);
}

TEST_F(MistakesTest, ASecondRecoveryAndACopyAreForced) {
  force();
  for (const bool is_copy : {false, true}) {
    join(false);
    join(false);
    kill_all();
    is_copy ? rig.member(0).files->copy_in_place() : restart_first(false);
    restart_first(true);
    ASSERT_TRUE(rig.run_until_ready());
    EXPECT_EQ(members_at(0), 1u);
  }
  EXPECT_FALSE(logged(kFlagIgnored));
}

TEST_F(MistakesTest, AnInterruptedForcedStartIsRepeated) {
  start_all();
  ASSERT_TRUE(put(0, "key", "value"));
  kill_all();
  const auto stopped = rig.member(0).files->clone();
  for (uint64_t ns = 10'000; ns < kSecond; ns *= 2) {
    rig.set_disk(0, stopped->clone());
    restart_first(true);
    rig.time.run_for(ns);
    restart_first(true);
    ASSERT_TRUE(rig.run_until_ready()) << ns;
    EXPECT_EQ(get(0, "key"), "value");
    rig.kill(0);
  }
  EXPECT_FALSE(logged(kFlagIgnored));
}

TEST_F(MistakesTest, ADamagedMarkerDoesNotForce) {
  force();
  rig.kill(0);
  rig.member(0).files->flip_bit("/data/member/forced", 13, 0);
  EXPECT_EQ(rig.start(0).code(), plugin::Code::kCorruption);
  restart_first(false);
}

TEST_F(MistakesTest, NewMembersAreNotForced) {
  for (size_t i = 0; i < 3; ++i) rig.member(i).options.force_new_cluster = true;
  start_all();
  kill_all();
  start_all();
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(members_at(i), 3u);
}

TEST_F(MistakesTest, FollowersWithoutADirectoryMakeNoQuorum) {
  start_all();
  const size_t leader = rig.leader(), one = (leader + 1) % 3, other = (leader + 2) % 3;
  server(one).replication().appender->set_directory_error("gone");
  EXPECT_TRUE(put(one, "key", "the others store it")) << last_text;
  server(other).replication().appender->set_directory_error("gone");
  EXPECT_FALSE(put(leader, "key", "one copy"));
  server(one).replication().appender->set_directory_error("");
  EXPECT_TRUE(put(leader, "key", "two copies")) << last_text;
}

TEST_F(MistakesTest, ARepairWaitsUntilALearnerWithTheDataIsPromoted) {
  start_single();
  join(true);
  const uint64_t learner = added;
  server(0).state().store().report_damage("a bad block");
  rig.time.run_for(10 * kSecond);
  ASSERT_EQ(get(0, "key"), "value") << last_text;
  add(false, 0);
  EXPECT_EQ(last_code, api::GrpcCode::kFailedPrecondition) << "a new voter could not catch up";
  (void)ask<api::MemberPromoteResponse>(0, "/etcdserverpb.Cluster/MemberPromote",
                                        api::MemberPromoteRequest{.ID = learner});
  ASSERT_TRUE(runs_until([&] { return server(0).env().metrics->installed_snapshots == 1; })) << rig.logs();
  EXPECT_EQ(get(0, "key"), "value") << last_text;
  EXPECT_EQ(server(0).status().known_damage(), "");
}

TEST_F(MistakesTest, ADamagedSurvivorServesUntilTheOthersReturn) {
  start_all();
  ASSERT_TRUE(put(0, "key", "value"));
  for (const size_t i : {1, 2}) rig.kill(i);
  rig.time.run_for(10 * kSecond);
  server(0).state().store().report_damage("a bad block");
  rig.time.run_for(10 * kSecond);
  EXPECT_EQ(get(0, "key", true), "value") << last_text;
  for (const size_t i : {1, 2}) ASSERT_TRUE(rig.start(i).ok());
  EXPECT_TRUE(runs_until([&] { return server(0).env().metrics->installed_snapshots == 1; })) << rig.logs();
}

TEST_F(MistakesTest, ALogIsNotQuarantinedForALearner) {
  start_single();
  join(true);
  rig.kill(0);
  const std::string segment = "/data/member/wal/0000000000000001.wal";
  rig.member(0).files->flip_bit(segment, rig.member(0).files->get(segment).find("value"), 3);
  EXPECT_EQ(rig.start(0).code(), plugin::Code::kCorruption);
  EXPECT_TRUE(rig.member(0).files->get(segment + ".damaged").empty());
}

TEST_F(MistakesTest, AnEngineThatAnOlderLogDoesNotNameIsKept) {
  start_all();
  ASSERT_TRUE(put(0, "key", "value"));
  rig.time.run_for(8 * kSecond);
  kill_all();
  FaultFiles& files = *rig.member(0).files;
  ASSERT_TRUE(files.rename("/data/member/log-0000000000000001", "/data/member/log-0000000000000002").ok());
  restart_first(false);
  EXPECT_FALSE(files.names("/data/member/log-0000000000000002.damaged").empty());
  for (const size_t i : {1, 2}) ASSERT_TRUE(rig.start(i).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  EXPECT_EQ(get(0, "key"), "value");
}

}  // namespace
}  // namespace quorate::test
