// Members that come and go, leadership that moves, and what only the leader knows.
#include "api/ids.h"
#include "core/cluster/rig_test.h"

namespace quorate::test {
namespace {

using api::GrpcCode;

class MembershipTest : public RigTest {};
class LargeMembershipTest : public RigTest {
 protected:
  LargeMembershipTest() : RigTest(5) {}
};

TEST_F(MembershipTest, ALearnerJoinsIsPromotedAndTheLeaderLeaves) {
  start_all();
  ASSERT_TRUE(put(0, "key", "old"));
  rig.time.run_for(6 * kSecond);  // connections that have lasted
  const size_t follower = (rig.leader() + 1) % 3;
  const size_t learner = add(true, follower);
  ASSERT_NE(added, 0u) << last_text;
  ASSERT_TRUE(rig.start(learner).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  EXPECT_EQ(get(learner, "key", true), "old");
  EXPECT_EQ(get(learner, "key"), "");
  EXPECT_EQ(last_code, GrpcCode::kFailedPrecondition) << last_text;

  auto promoted = ask<api::MemberPromoteResponse>(follower, "/etcdserverpb.Cluster/MemberPromote",
                                                  api::MemberPromoteRequest{.ID = added});
  ASSERT_EQ(last_code, GrpcCode::kOk) << last_text;
  EXPECT_EQ(promoted.members.size(), 4u);
  ASSERT_TRUE(runs_until([&] { return !server(learner).state().is_learner(); }));
  EXPECT_EQ(get(learner, "key"), "old");

  const size_t leader = rig.leader();
  const uint64_t leaving = rig.member(leader).node->member_id();
  (void)ask<api::MemberRemoveResponse>(follower, "/etcdserverpb.Cluster/MemberRemove",
                                       api::MemberRemoveRequest{.ID = leaving});
  ASSERT_EQ(last_code, GrpcCode::kOk) << last_text;
  ASSERT_TRUE(runs_until([&] { return rig.member(leader).removed; })) << rig.logs();
  rig.kill(leader);
  ASSERT_TRUE(runs_until([&] { return rig.leader() != rig.size(); }));
  EXPECT_TRUE(put(learner, "key", "new")) << last_text;
  EXPECT_EQ(get(follower, "key"), "new");

  const std::string id = api::to_hex(added);
  for (const std::string& line :
       {"added member{\"added-peer-id\":\"" + id + "\",\"added-peer-peer-urls\":[\"",
        "promote member{\"promoted-member-id\":\"" + id + "\"}",
        "removed member{\"removed-remote-peer-id\":\"" + api::to_hex(leaving) + "\"}"}) {
    EXPECT_NE(rig.logs().find(rig.member(follower).name + ": " + line), std::string::npos) << line;
  }
}

TEST_F(MembershipTest, WhoJoinsMustKnowTheOthers) {
  start_all();
  rig.time.run_for(6 * kSecond);
  const size_t fresh = add(true, 0);
  ASSERT_NE(added, 0u) << last_text;
  const auto told = rig.member(fresh).options.initial_cluster;
  ASSERT_EQ(told.size(), 4u);
  rig.member(fresh).options.initial_cluster.erase(rig.member(fresh).options.initial_cluster.begin());
  ASSERT_TRUE(rig.start(fresh).ok());
  ASSERT_TRUE(runs_until([&] { return !rig.member(fresh).fatal.empty(); })) << rig.logs();
  EXPECT_NE(rig.member(fresh).fatal.find("it has 4, and 3 are named"), std::string::npos)
      << rig.member(fresh).fatal;
  rig.kill(fresh);
  rig.member(fresh).options.initial_cluster = told;
  ASSERT_TRUE(rig.start(fresh).ok());
  EXPECT_TRUE(rig.run_until_ready()) << rig.logs();
}

// Every fifth chunk on the ways to it has one, for the first second.
TEST_F(MembershipTest, NoFlippedBitTellsWhoJoinsThatItIsAnother) {
  start_all();
  rig.time.run_for(6 * kSecond);
  const size_t fresh = add(true, 0);
  ASSERT_NE(added, 0u) << last_text;
  ClusterRig::Member& member = rig.member(fresh);
  const auto flip = [&](uint32_t ppm) {
    for (size_t i = 0; i < fresh; ++i) rig.net.direction(rig.member(i).name, member.name).flip_ppm = ppm;
  };
  for (int round = 0; round < 300; ++round) {
    flip(200'000);
    rig.set_disk(fresh, plugin::make<FaultFiles>());
    ASSERT_TRUE(rig.start(fresh).ok());
    const auto knows = [&] { return member.joined() || !member.fatal.empty(); };
    runs_until(knows, kSecond);
    flip(0);
    ASSERT_TRUE(runs_until(knows, 6 * kSecond)) << "round " << round;
    ASSERT_EQ(member.fatal, "") << "round " << round;
    ASSERT_EQ(member.node->member_id(), added) << "round " << round;
    ASSERT_EQ(server(fresh).state().membership.cluster_id, server(0).state().membership.cluster_id)
        << "round " << round;
    rig.kill(fresh);
  }
}

// It is the leader that removes it, and the answer comes from there.
TEST_F(MembershipTest, AFollowerThatRemovesItselfIsToldThatItWorked) {
  start_all();
  rig.time.run_for(6 * kSecond);
  const size_t fresh = add(false, rig.leader());
  ASSERT_NE(added, 0u) << last_text;
  ASSERT_TRUE(rig.start(fresh).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  rig.time.run_for(6 * kSecond);
  ASSERT_NE(rig.leader(), fresh);
  const auto removed =
      rig.call(fresh, "/etcdserverpb.Cluster/MemberRemove", api::MemberRemoveRequest{.ID = added});
  ASSERT_EQ(removed->code, GrpcCode::kOk) << removed->text << rig.logs();
  wire::Arena answer;
  EXPECT_EQ(removed->reply<api::MemberRemoveResponse>(answer).members.size(), 3u);
  EXPECT_TRUE(runs_until([&] { return rig.member(fresh).removed; })) << rig.logs();
}

// Nobody answers it any more, so it has nothing to wait for; client libraries have other members to ask.
TEST_F(MembershipTest, ARemovedMemberDoesNotHoldItsClientsUp) {
  start_all();
  rig.time.run_for(6 * kSecond);
  const size_t gone = (rig.leader() + 1) % 3, other = (rig.leader() + 2) % 3;
  (void)ask<api::MemberRemoveResponse>(other, "/etcdserverpb.Cluster/MemberRemove",
                                       api::MemberRemoveRequest{.ID = rig.member(gone).node->member_id()});
  ASSERT_EQ(last_code, GrpcCode::kOk) << last_text;
  rig.time.run_for(kSecond / 10);
  auto late = rig.client().call(rig.member(gone).client_url, "/etcdserverpb.KV/Put",
                                api::PutRequest{.key = "a", .value = "1"});
  ASSERT_TRUE(runs_until([&] { return rig.member(gone).removed; })) << rig.logs();
  ClusterRig::Member& member = rig.member(gone);
  member.machine->post([&] { member.node->drain([] {}); });
  EXPECT_TRUE(runs_until([&] { return late->ended; }, kSecond));
  EXPECT_EQ(late->code, GrpcCode::kUnavailable) << late->text;
}

// Who changes the flag restarts one member after the other.
TEST_F(MembershipTest, TheSmallestQuotaHoldsForAll) {
  rig.member(2).options.quota_bytes = 64 << 10;
  start_all();
  const std::string value(8 << 10, 'v');
  int taken = 0;
  while (taken < 40 && put(0, "k" + std::to_string(taken), value)) ++taken;
  EXPECT_EQ(last_text, "etcdserver: mvcc: database space exceeded");
  EXPECT_GE(taken, 7);
  EXPECT_LE(taken, 10);
  const auto alarms = ask<api::AlarmResponse>(1, "/etcdserverpb.Maintenance/Alarm", api::AlarmRequest());
  ASSERT_EQ(alarms.alarms.size(), 1u);
  EXPECT_EQ(alarms.alarms[0].memberID, rig.member(2).node->member_id());
}

// The engine may not have heard of the last change when the power fails, and who could say that it is
// committed has left.
TEST_F(MembershipTest, WhoIsLeftAloneNeedsNobodyAfterACrash) {
  start_all();
  for (size_t gone : {1, 2}) {
    rig.time.run_for(6 * kSecond);
    (void)ask<api::MemberRemoveResponse>(0, "/etcdserverpb.Cluster/MemberRemove",
                                         api::MemberRemoveRequest{.ID = rig.member(gone).node->member_id()});
    ASSERT_EQ(last_code, GrpcCode::kOk) << last_text;
    ASSERT_TRUE(runs_until([&] { return rig.member(gone).removed; })) << rig.logs();
    rig.kill(gone);
  }
  ASSERT_TRUE(put(0, "key", "alone")) << last_text;
  rig.power_cut(0, PowerCut::keep_none());
  ASSERT_TRUE(rig.start(0).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  EXPECT_EQ(get(0, "key"), "alone") << last_text;
}

// What was removed while it was away learns it from the others when it comes back.
TEST_F(MembershipTest, ARemovedMemberIsToldWhenItReturns) {
  start_all();
  rig.time.run_for(6 * kSecond);
  const size_t gone = (rig.leader() + 1) % 3, other = (rig.leader() + 2) % 3;
  const uint64_t id = rig.member(gone).node->member_id();
  rig.kill(gone);
  rig.time.run_for(2 * kSecond);
  (void)ask<api::MemberRemoveResponse>(other, "/etcdserverpb.Cluster/MemberRemove",
                                       api::MemberRemoveRequest{.ID = id});
  ASSERT_EQ(last_code, GrpcCode::kOk) << last_text;
  ASSERT_TRUE(rig.start(gone).ok());
  EXPECT_TRUE(runs_until([&] { return rig.member(gone).removed; })) << rig.logs();
}

// It calls no election, and so never finds out by itself that its leader is gone.
TEST_F(MembershipTest, ALearnerThatWasCutOffIsToldOfItsRemoval) {
  start_all();
  rig.time.run_for(6 * kSecond);
  const size_t learner = add(true, 0);
  ASSERT_NE(added, 0u) << last_text;
  ASSERT_TRUE(rig.start(learner).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  for (size_t i = 0; i < 3; ++i) {
    rig.net.block(rig.member(i).name, rig.member(learner).name);
    rig.net.block(rig.member(learner).name, rig.member(i).name);
  }
  (void)ask<api::MemberRemoveResponse>(0, "/etcdserverpb.Cluster/MemberRemove",
                                       api::MemberRemoveRequest{.ID = added});
  ASSERT_EQ(last_code, GrpcCode::kOk) << last_text;
  rig.time.run_for(20 * kSecond);  // no connection lasts so long
  ASSERT_FALSE(rig.member(learner).removed);
  rig.net.unblock_all();
  EXPECT_TRUE(runs_until([&] { return rig.member(learner).removed; })) << rig.logs();
}

// The one who knows the new address best is the leader, which only answers who reaches it.
TEST_F(MembershipTest, WhoWasAwayFindsALeaderThatHasMoved) {
  start_all();
  rig.time.run_for(6 * kSecond);
  const size_t leader = rig.leader(), away = (leader + 1) % 3;
  rig.kill(away);
  ClusterRig::Member& moved = rig.member(leader);
  moved.peer_url = "http://" + moved.name + ":2480";
  api::MemberUpdateRequest request{.ID = moved.node->member_id()};
  wire::Arena urls;
  request.peerURLs.push_back(urls, moved.peer_url);
  (void)ask<api::MemberUpdateResponse>(leader, "/etcdserverpb.Cluster/MemberUpdate", request);
  ASSERT_EQ(last_code, GrpcCode::kOk) << last_text;
  rig.kill(leader);
  ASSERT_TRUE(rig.start(leader).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  if (rig.leader() != leader) {
    (void)ask<api::MoveLeaderResponse>(rig.leader(), "/etcdserverpb.Maintenance/MoveLeader",
                                       api::MoveLeaderRequest{.targetID = moved.node->member_id()});
    ASSERT_EQ(last_code, GrpcCode::kOk) << last_text;
  }
  rig.time.run_for(2 * kSecond);
  ASSERT_TRUE(rig.start(away).ok());
  EXPECT_TRUE(rig.run_until_ready(kSecond)) << rig.logs();
}

// The new leader cannot wait until it is known, for who was away hears of it from nobody else.
TEST_F(MembershipTest, WhoWasAwayFollowsALeaderThatHasJoinedMeanwhile) {
  for (size_t i = 0; i < 3; ++i) rig.member(i).options.strict_reconfig = false;
  start_all();
  const size_t leader = rig.leader(), away = (leader + 1) % 3;
  rig.kill(away);
  const size_t fresh = add(false, leader);
  ASSERT_NE(added, 0u) << last_text;
  ASSERT_TRUE(rig.start(fresh).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  if (rig.leader() != fresh) {
    (void)ask<api::MoveLeaderResponse>(rig.leader(), "/etcdserverpb.Maintenance/MoveLeader",
                                       api::MoveLeaderRequest{.targetID = added});
  }
  ASSERT_EQ(rig.leader(), fresh) << last_text;
  ASSERT_TRUE(put(fresh, "key", "value")) << last_text;
  ASSERT_TRUE(rig.start(away).ok());
  EXPECT_TRUE(rig.run_until_ready()) << rig.logs();
  EXPECT_EQ(get(away, "key"), "value") << last_text;
  EXPECT_EQ(rig.leader(), fresh);
}

// It has the URLs of one that was removed, and who is behind knows that one alone.
TEST_F(LargeMembershipTest, WhoIsBehindDoesNotSayWhoAReplacementIs) {
  start_all();
  (void)ask<api::MoveLeaderResponse>(rig.leader(), "/etcdserverpb.Maintenance/MoveLeader",
                                     api::MoveLeaderRequest{.targetID = rig.member(4).node->member_id()});
  rig.time.run_for(6 * kSecond);
  ASSERT_EQ(rig.leader(), 4u);
  ClusterRig::Member& replaced = rig.member(1);
  const uint64_t id = replaced.node->member_id();
  rig.kill(1);
  for (size_t i = 2; i < 5; ++i) {
    rig.net.block(rig.member(0).name, rig.member(i).name);
    rig.net.block(rig.member(i).name, rig.member(0).name);
  }
  (void)ask<api::MemberRemoveResponse>(4, "/etcdserverpb.Cluster/MemberRemove",
                                       api::MemberRemoveRequest{.ID = id});
  ASSERT_EQ(last_code, GrpcCode::kOk) << last_text;
  wire::Arena urls;
  api::MemberAddRequest request;
  request.peerURLs.push_back(urls, replaced.peer_url);
  auto response = ask<api::MemberAddResponse>(4, "/etcdserverpb.Cluster/MemberAdd", request);
  ASSERT_EQ(last_code, GrpcCode::kOk) << last_text;
  added = response.member->ID;
  ASSERT_NE(added, id);
  rig.set_disk(1, plugin::make<FaultFiles>());
  replaced.options.join_existing = true;
  ASSERT_TRUE(rig.start(1).ok());
  ASSERT_TRUE(runs_until([&] { return replaced.ready; })) << rig.logs();
  EXPECT_EQ(replaced.node->member_id(), added);
}

// A directory that was wiped belongs to nobody the cluster knows: it must not vote under the old name.
TEST_F(MembershipTest, AWipedMemberIsRefused) {
  start_all();
  const size_t wiped = (rig.leader() + 1) % 3;
  rig.kill(wiped);
  ASSERT_TRUE(server::remove_tree(*rig.member(wiped).files, "/data").ok());
  rig.member(wiped).files->make_dirs("/data");
  ASSERT_TRUE(rig.start(wiped).ok());
  ASSERT_TRUE(runs_until([&] { return !rig.member(wiped).fatal.empty(); })) << rig.logs();
  EXPECT_NE(rig.member(wiped).fatal.find("must be removed and added again"), std::string::npos);
}

// Clients that require a leader give their watches up for good when they hear that there is none. One that
// comes back to a member that has just started is not told so while it may still find one.
TEST_F(MembershipTest, AWatchThatRequiresALeaderWaitsForOne) {
  start_all();
  for (size_t i = 0; i < 3; ++i) rig.kill(i);
  auto watch = [&] {
    auto call = rig.client().open(rig.member(0).client_url, "/etcdserverpb.Watch/Watch");
    call->requires_leader = true;
    return call;
  };
  ASSERT_TRUE(rig.start(0).ok());
  rig.client().disconnect(rig.member(0).client_url);  // from the life before
  auto early = watch();
  rig.time.run_for(kSecond);
  EXPECT_TRUE(early->sent && !early->ended) << early->text;
  for (size_t i = 1; i < 3; ++i) ASSERT_TRUE(rig.start(i).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  rig.time.run_for(10 * kSecond);
  EXPECT_FALSE(early->ended) << early->text;

  for (size_t i = 1; i < 3; ++i) rig.kill(i);
  rig.time.run_for(10 * kSecond);
  EXPECT_EQ(early->text, "etcdserver: no leader");
  auto late = watch();
  rig.time.run_for(kSecond);
  EXPECT_EQ(late->text, "etcdserver: no leader");
}

// Until a member can answer, clients do better with the others.
TEST_F(MembershipTest, ClientsAreLetInWhenAMemberHasCaughtUp) {
  start_all();
  for (size_t i = 0; i < 3; ++i) rig.kill(i);
  ASSERT_TRUE(rig.start(0).ok());
  rig.time.run_for(4 * kSecond);
  EXPECT_FALSE(rig.member(0).serving);
  for (size_t i = 1; i < 3; ++i) ASSERT_TRUE(rig.start(i).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  for (size_t i = 0; i < 3; ++i) EXPECT_TRUE(rig.member(i).serving) << i;

  // Where nobody leads, there is still what it has.
  for (size_t i = 0; i < 3; ++i) rig.kill(i);
  ASSERT_TRUE(rig.start(0).ok());
  EXPECT_TRUE(runs_until([&] { return rig.member(0).serving; })) << rig.logs();
}

// Its clients reach the others, who serve: one call in three would wait for this member in vain.
TEST_F(MembershipTest, WhoStartsCutOffFromAMajorityLetsNobodyIn) {
  start_all();
  rig.kill(0);
  for (size_t i = 1; i < 3; ++i) {
    rig.net.block(rig.member(i).name, rig.member(0).name);
    rig.net.block(rig.member(0).name, rig.member(i).name);
  }
  ASSERT_TRUE(rig.start(0).ok());
  rig.time.run_for(60 * kSecond);
  EXPECT_FALSE(rig.member(0).serving);
  rig.net.unblock_all();
  EXPECT_TRUE(runs_until([&] { return rig.member(0).serving; })) << rig.logs();
}

// That takes no leader, and operators should not have to wait for one to hear it.
TEST_F(MembershipTest, WithoutAQuorumAnUnfitClusterIsSaidToBeUnfit) {
  start_all();
  rig.time.run_for(6 * kSecond);
  const uint64_t gone = rig.member(1).node->member_id();
  for (size_t i = 1; i < 3; ++i) rig.kill(i);
  ASSERT_TRUE(runs_until([&] { return rig.leader() == rig.size(); })) << rig.logs();
  api::MemberAddRequest request;
  wire::Arena urls;
  request.peerURLs.push_back(urls, "http://n9:2380");
  const auto refused = rig.call(0, "/etcdserverpb.Cluster/MemberAdd", request, kSecond);
  EXPECT_EQ(refused->text, "etcdserver: unhealthy cluster");
  const auto self = rig.call(0, "/etcdserverpb.Cluster/MemberRemove",
                             api::MemberRemoveRequest{.ID = rig.member(0).node->member_id()}, kSecond);
  EXPECT_EQ(self->text, "etcdserver: unhealthy cluster");
  // Only who knows what is committed can say more.
  for (uint64_t id : {gone, uint64_t{1234}}) {
    const auto other =
        rig.call(0, "/etcdserverpb.Cluster/MemberRemove", api::MemberRemoveRequest{.ID = id}, kSecond);
    EXPECT_EQ(other->code, GrpcCode::kDeadlineExceeded) << other->text;
  }
}

TEST_F(MembershipTest, LeadershipMovesWhereItIsSent) {
  start_all();
  const size_t leader = rig.leader(), target = (leader + 1) % 3;
  const api::MoveLeaderRequest request{.targetID = rig.member(target).node->member_id()};
  (void)ask<api::MoveLeaderResponse>(target, "/etcdserverpb.Maintenance/MoveLeader", request);
  EXPECT_EQ(last_text, "etcdserver: not leader");
  (void)ask<api::MoveLeaderResponse>(leader, "/etcdserverpb.Maintenance/MoveLeader", request);
  EXPECT_EQ(last_code, GrpcCode::kOk) << last_text;
  EXPECT_EQ(rig.leader(), target);
}

TEST_F(MembershipTest, LeasesLiveThroughAnyMemberAndEndOnAll) {
  start_all();
  const size_t follower = (rig.leader() + 1) % 3, other = (rig.leader() + 2) % 3;
  auto lease = ask<api::LeaseGrantResponse>(follower, "/etcdserverpb.Lease/LeaseGrant",
                                            api::LeaseGrantRequest{.TTL = 5});
  ASSERT_NE(lease.ID, 0) << last_text;
  const int64_t id = lease.ID;
  ASSERT_TRUE(put(follower, "held", "yes", id));
  auto stream = rig.client().open(rig.member(other).client_url, "/etcdserverpb.Lease/LeaseKeepAlive");
  for (int i = 0; i < 5; ++i) {
    rig.time.run_for(3 * kSecond);
    stream->send(api::LeaseKeepAliveRequest{.ID = id});
    rig.time.run_for(kSecond / 10);
    EXPECT_EQ(stream->messages.size(), static_cast<size_t>(i) + 1) << stream->text;
  }
  auto left = ask<api::LeaseTimeToLiveResponse>(follower, "/etcdserverpb.Lease/LeaseTimeToLive",
                                                api::LeaseTimeToLiveRequest{.ID = id});
  EXPECT_EQ(left.grantedTTL, 5);
  EXPECT_EQ(left.TTL, 4);
  EXPECT_EQ(get(other, "held"), "yes");
  rig.time.run_for(7 * kSecond);
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(get(i, "held"), "") << i;
}

// One stream renews them all, some times in each of their lives. With a round for one after the other a
// client could hold no more than it has rounds for.
TEST_F(MembershipTest, ThousandsOfLeasesLiveThoughMembersAreFarApart) {
  start_all();
  constexpr int64_t kLeases = 1000;
  for (int64_t id = 1; id <= kLeases; ++id)
    (void)ask<api::LeaseGrantResponse>(0, "/etcdserverpb.Lease/LeaseGrant",
                                       api::LeaseGrantRequest{.TTL = 60, .ID = id});
  for (size_t from = 0; from < 3; ++from) {
    for (size_t to = 0; to < 3; ++to)
      rig.net.direction(rig.member(from).name, rig.member(to).name).more_delay_ns = kSecond / 100;
  }
  for (size_t member = 0; member < 3; ++member) {
    auto stream = rig.client().open(rig.member(member).client_url, "/etcdserverpb.Lease/LeaseKeepAlive");
    for (int64_t id = 1; id <= kLeases; ++id) stream->send(api::LeaseKeepAliveRequest{.ID = id});
    rig.time.run_for(2 * kSecond);
    ASSERT_EQ(stream->messages.size(), static_cast<size_t>(kLeases)) << member << stream->text;
    for (int64_t id = 1; id <= kLeases; ++id) {
      wire::Arena memory;
      const auto answer = stream->reply<api::LeaseKeepAliveResponse>(memory, static_cast<size_t>(id - 1));
      ASSERT_EQ(answer.ID, id);
      ASSERT_EQ(answer.TTL, 60);
    }
  }
}

// Who was forced to go on alone knows the others as removed. They do not believe it.
TEST_F(MembershipTest, AMajorityDoesNotEndOnTheWordOfOne) {
  start_all();
  const size_t one = (rig.leader() + 1) % 3, other = (rig.leader() + 2) % 3;
  rig.kill(one);
  ASSERT_TRUE(put(other, "key", "by the majority"));
  rig.member(one).options.force_new_cluster = true;
  ASSERT_TRUE(rig.start(one).ok());
  rig.time.run_for(10 * kSecond);
  // Nor while they have no leader.
  const size_t leader = 3 - one - other;
  rig.member(leader).machine->pause();
  rig.time.run_for(10 * kSecond);
  rig.member(leader).machine->resume();
  rig.time.run_for(10 * kSecond);
  for (size_t i = 0; i < 3; ++i) {
    if (i == one) continue;
    EXPECT_FALSE(rig.member(i).removed);
    EXPECT_EQ(rig.member(i).fatal, "");
  }
  EXPECT_TRUE(put(other, "key", "still")) << last_text;
}

TEST_F(MembershipTest, WhoWasRemovedCannotBeForcedToGoOn) {
  start_all();
  rig.time.run_for(6 * kSecond);
  const size_t gone = (rig.leader() + 1) % 3;
  (void)ask<api::MemberRemoveResponse>(rig.leader(), "/etcdserverpb.Cluster/MemberRemove",
                                       api::MemberRemoveRequest{.ID = rig.member(gone).node->member_id()});
  ASSERT_EQ(last_code, GrpcCode::kOk) << last_text;
  ASSERT_TRUE(runs_until([&] { return rig.member(gone).removed; })) << rig.logs();
  rig.time.run_for(8 * kSecond);
  rig.kill(gone);
  rig.member(gone).options.force_new_cluster = true;
  const plugin::Status started = rig.start(gone);
  EXPECT_EQ(started.code(), plugin::Code::kInvalid);
  EXPECT_NE(std::string(started.text()).find("was removed from its cluster"), std::string::npos)
      << started.text();
}

TEST_F(MembershipTest, WhoReturnsToOneThatWentOnAloneEnds) {
  start_all();
  for (size_t i = 0; i < 3; ++i) rig.kill(i);
  rig.member(1).options.force_new_cluster = true;
  ASSERT_TRUE(rig.start(1).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  EXPECT_TRUE(put(1, "key", "alone"));
  // Also a majority of the old members: it has no leader of its own meanwhile.
  for (size_t i : {0, 2}) ASSERT_TRUE(rig.start(i).ok());
  const auto both_ended = [&] { return rig.member(0).removed && rig.member(2).removed; };
  EXPECT_TRUE(runs_until(both_ended, 10 * kSecond)) << rig.logs();
  EXPECT_EQ(rig.logs().find("n0: a leader was elected"), std::string::npos) << rig.logs();
  EXPECT_EQ(get(1, "key"), "alone");
}

// The wrong one was forced: others have acknowledged what it does not know.
TEST_F(MembershipTest, WhoKnowsMoreThanOneThatWentOnAloneGoesOn) {
  start_all();
  const size_t one = (rig.leader() + 1) % 3, other = (rig.leader() + 2) % 3, leader = rig.leader();
  rig.kill(one);
  ASSERT_TRUE(put(other, "key", "by the majority"));
  for (size_t i : {leader, other}) rig.kill(i);
  rig.member(one).options.force_new_cluster = true;
  ASSERT_TRUE(rig.start(one).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  for (size_t i : {leader, other}) ASSERT_TRUE(rig.start(i).ok());
  rig.time.run_for(70 * kSecond);
  for (size_t i : {leader, other}) EXPECT_FALSE(rig.member(i).removed) << rig.logs();
  EXPECT_EQ(get(other, "key"), "by the majority");
}

// It would end as one that was left behind, if the other one did not tell it of its leader.
TEST_F(MembershipTest, WhoReturnsToAMajorityGoesOnWithIt) {
  start_all();
  const size_t one = (rig.leader() + 1) % 3, other = (rig.leader() + 2) % 3, leader = rig.leader();
  rig.time.run_for(10 * kSecond);
  rig.kill(one);
  rig.member(one).options.force_new_cluster = true;
  ASSERT_TRUE(rig.start(one).ok());
  rig.kill(other);
  rig.time.run_for(10 * kSecond);
  ASSERT_TRUE(rig.start(other).ok());
  rig.time.run_for(70 * kSecond);
  for (size_t i : {leader, other}) EXPECT_FALSE(rig.member(i).removed) << rig.logs();
  EXPECT_TRUE(put(other, "key", "value")) << last_text;
}

// Without a leader none of them knows what is committed: their status does not tell.
TEST_F(MembershipTest, WhoHasTheMostIsSaidAtTheStart) {
  start_all();
  const size_t one = (rig.leader() + 1) % 3, behind = (rig.leader() + 2) % 3;
  rig.kill(behind);
  ASSERT_TRUE(put(one, "key", "late"));
  const raft::RaftLog& log = server(one).storage().raft->log();
  const std::string end =
      "the write-ahead log was read{\"last-term\":" + std::to_string(log.last().term.value) +
      ",\"last-index\":" + std::to_string(log.last().index.value) + "}";
  for (size_t i : {one, 3 - one - behind}) rig.kill(i);
  ASSERT_TRUE(rig.start(behind).ok());
  EXPECT_EQ(rig.logs().find(end), std::string::npos);
  ASSERT_TRUE(rig.start(one).ok());
  EXPECT_NE(rig.logs().find(rig.member(one).name + ": " + end), std::string::npos) << rig.logs();
}

TEST_F(MembershipTest, OneGoesOnAloneWhenItIsForcedTo) {
  start_all();
  ASSERT_TRUE(put(0, "key", "value"));
  rig.time.run_for(kSecond);
  for (size_t i = 0; i < 3; ++i) rig.kill(i);
  rig.member(1).options.force_new_cluster = true;
  ASSERT_TRUE(rig.start(1).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  EXPECT_EQ(get(1, "key"), "value");
  rig.kill(1);
  rig.member(1).options.force_new_cluster = false;
  ASSERT_TRUE(rig.start(1).ok());
  ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  EXPECT_TRUE(put(1, "key", "alone"));
  auto members =
      ask<api::MemberListResponse>(1, "/etcdserverpb.Cluster/MemberList", api::MemberListRequest{});
  EXPECT_EQ(members.members.size(), 1u);
}

}  // namespace
}  // namespace quorate::test
