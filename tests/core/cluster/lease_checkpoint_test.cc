// With checkpoints, a lease ends within its TTL plus one interval in spite of elections, and never early.
#include "core/cluster/rig_test.h"

namespace quorate::test {
namespace {

constexpr uint64_t kInterval = 8 * kSecond;
constexpr int64_t kId = 7;

class LeaseCheckpoints : public RigTest {
 protected:
  LeaseCheckpoints() { set_interval(kInterval); }

  void set_interval(uint64_t ns) {
    for (size_t i = 0; i < rig.size(); ++i) rig.member(i).options.lease_checkpoint_interval_ns = ns;
  }
  size_t leader() {
    EXPECT_TRUE(runs_until(
        [&] { return rig.leader() < rig.size() && server(rig.leader()).state().lessor.leading(); }));
    return rig.leader() % rig.size();
  }
  lease::Lessor& lessor() { return server(leader()).state().lessor; }

  void grant(int64_t ttl) {
    leader();
    renewed_ns = rig.time.now();
    (void)ask<api::LeaseGrantResponse>(leader(), "/etcdserverpb.Lease/LeaseGrant",
                                       api::LeaseGrantRequest{.TTL = ttl, .ID = kId});
    ASSERT_EQ(last_code, api::GrpcCode::kOk) << last_text;
  }
  int64_t renew(size_t member, uint64_t timeout_ns = 10 * kSecond) {
    const uint64_t sent = rig.time.now();
    auto call = rig.call(member, "/etcdserverpb.Lease/LeaseKeepAlive", api::LeaseKeepAliveRequest{.ID = kId},
                         timeout_ns);
    if (call->messages.empty()) return -1;
    renewed_ns = sent;
    wire::Arena reply;
    return call->reply<api::LeaseKeepAliveResponse>(reply).TTL;
  }
  void propose(const lease::Checkpoint& checkpoint) {
    std::optional<bool> applied;
    ASSERT_FALSE(server(leader()).replication().proposals->propose(
        server::encode_entry(server::EntryKind::kLeaseCheckpoint,
                             lease::encode_checkpoints({&checkpoint, 1})),
        [&](server::Outcome& outcome) { applied = !outcome.error; }, /*as_leader=*/true));
    ASSERT_TRUE(runs_until([&] { return applied.has_value(); }));
    ASSERT_TRUE(*applied);
  }

  // No member restarts, and there is no leader for an election timeout or two.
  void depose_leader() {
    const size_t old = leader();
    for (size_t i = 0; i < rig.size(); ++i)
      if (i != old) rig.net.block(rig.member(old).name, rig.member(i).name);
    ASSERT_TRUE(runs_until([&] { return rig.leader() < rig.size() && rig.leader() != old; }));
    rig.net.unblock_all();
  }
  void restart_all() {
    for (size_t i = 0; i < rig.size(); ++i) rig.kill(i);
    start_all();
  }
  // Calls `disturb` after each `pause_ns`. Returns the seconds from the last renewal to the lease's end.
  double lifetime(uint64_t pause_ns, const std::function<void()>& disturb,
                  uint64_t limit_ns = 120 * kSecond) {
    const auto has_ended = [&] {
      const size_t i = rig.leader();
      return i < rig.size() && server(i).state().lessor.leading() && !server(i).state().lessor.exists(kId);
    };
    while (!runs_until(has_ended, pause_ns) && rig.time.now() < renewed_ns + limit_ns) disturb();
    return static_cast<double>(rig.time.now() - renewed_ns) / kSecond;
  }
  double lifetime_with_elections(uint64_t limit_ns = 120 * kSecond) {
    return lifetime(
        3 * kSecond / 2, [&] { depose_leader(); }, limit_ns);
  }

  uint64_t renewed_ns = 0;
};

TEST_F(LeaseCheckpoints, WithoutThemElectionsKeepALeaseAlive) {
  set_interval(0);
  start_all();
  grant(5);
  EXPECT_GE(lifetime_with_elections(20 * kSecond), 20);
}

TEST_F(LeaseCheckpoints, ALeaseEndsInTimeThoughElectionsComeMoreOftenThanRounds) {
  start_all();
  for (const int ttl : {3, 30}) {  // too short for the periodic rounds, and long enough
    grant(ttl);
    const double lived = lifetime_with_elections();
    EXPECT_GE(lived, ttl);
    EXPECT_LE(lived, ttl + kInterval / kSecond);
  }
}

TEST_F(LeaseCheckpoints, ARenewalOutlastsItsLeaderEvenOneWithoutTheGate) {
  start_all();
  grant(30);
  rig.time.run_for(20 * kSecond);
  for (size_t i = 0; i < rig.size(); ++i) rig.member(i).options.lease_checkpoint_interval_ns = 0;
  restart_all();
  ASSERT_LT(lessor().remaining_seconds(kId, server(leader()).env().now_ns()), 20);
  ASSERT_EQ(renew((leader() + 1) % 3), 30);
  rig.kill(leader());
  EXPECT_GE(lifetime(kSecond, [] {}), 30);
}

TEST_F(LeaseCheckpoints, ARenewalGetsNoResponseBeforeItsResetIsCommitted) {
  start_all();
  grant(30);
  ASSERT_TRUE(runs_until([&] { return server(0).state().lessor.checkpoint(kId).has_value(); }));
  rig.time.run_for(kSecond / 10);
  const size_t first = leader();
  const Index before = server(first).state().store().applied();
  ASSERT_EQ(renew(first), 30);
  EXPECT_EQ(server(first).state().store().applied(), before + 1);
  EXPECT_FALSE(server(first).state().lessor.checkpoint(kId));
  ASSERT_EQ(renew(first), 30);
  EXPECT_EQ(server(first).state().store().applied(), before + 1)
      << "without a checkpoint, a renewal needs no entry";
}

TEST_F(LeaseCheckpoints, AStaleCheckpointShortensNeitherARenewedNorANewLease) {
  start_all();
  for (const bool grants_again : {false, true}) {
    grant(20);
    rig.time.run_for(15 * kSecond);
    const lease::Checkpoint stale = lessor().next_checkpoint(kId, server(leader()).env().now_ns()).value();
    ASSERT_NE(stale.since, 0u);
    if (grants_again) {
      (void)ask<api::LeaseRevokeResponse>(leader(), "/etcdserverpb.Lease/LeaseRevoke",
                                          api::LeaseRevokeRequest{.ID = kId});
      grant(20);
    } else {
      ASSERT_EQ(renew(leader()), 20);
    }
    propose(stale);  // finds no checkpoint
    propose(stale);  // finds a newer one
    EXPECT_GE(lifetime_with_elections(), 20);
  }
}

TEST_F(LeaseCheckpoints, RepeatedRestartsOfAllMembersDoNotKeepALeaseAlive) {
  set_interval(300 * kSecond);
  start_all();
  grant(20);
  const double lived = lifetime(5 * kSecond, [&] { restart_all(); });
  EXPECT_GE(lived, 20);
  EXPECT_LE(lived, 60);
}

TEST_F(LeaseCheckpoints, ReachAMemberInASnapshot) {
  start_all();
  grant(60);
  rig.time.run_for(30 * kSecond);
  const size_t joiner = add(true, leader());
  ASSERT_TRUE(rig.start(joiner).ok());
  ASSERT_TRUE(runs_until([&] { return server(joiner).state().lessor.exists(kId); }));
  EXPECT_LT(server(joiner).state().lessor.checkpoint(kId).value().remaining_seconds, 40);
}

TEST_F(LeaseCheckpoints, ManyLeasesTakeSeveralEntries) {
  set_interval(300 * kSecond);
  start_all();
  constexpr int64_t kLeases = 2500;
  for (int64_t id = 1; id <= kLeases; ++id) {
    const std::string grant = wire::encode_to_string(api::LeaseGrantRequest{.TTL = 100, .ID = id});
    ASSERT_FALSE(server(leader()).replication().proposals->propose(
        server::encode_entry(server::EntryKind::kLeaseGrant, grant), [](server::Outcome&) {},
        /*as_leader=*/true));
  }
  ASSERT_TRUE(runs_until([&] { return server(0).state().lessor.size() == kLeases; }));
  depose_leader();
  rig.time.run_for(kSecond / 2);
  std::map<uint64_t, size_t> by_entry;
  for (int64_t id = 1; id <= kLeases; ++id) ++by_entry[lessor().checkpoint(id).value().since];
  EXPECT_EQ(by_entry.size(), 3u);
}

}  // namespace
}  // namespace quorate::test
