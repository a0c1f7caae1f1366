// A standby whose source is slow, wrong, full, lost or fenced.
#include "core/standby/fixture.h"
#include "support/process.h"

namespace quorate::test {
namespace {

TEST_F(Standby, AsksForFragmentsOnlyToPassAResponseThatIsTooLarge) {
  front.emplace(*this);
  start_standby();
  EXPECT_EQ(std::count(front->watches.begin(), front->watches.end(), true), 0);
  front->needs_fragments = true;
  EXPECT_NE(put(kStandby, "k1"), 0) << error;
  front->needs_fragments = false;
  EXPECT_TRUE(wait([&] { return !front->watches.back(); }));
}

TEST_F(Standby, LargeRevisionsShortenTheOverlapOfAWatch) {
  front.emplace(*this);
  start_standby();
  std::array<std::string, 128> keys;
  std::array<api::PutRequest, keys.size()> puts;
  std::array<api::RequestOp, keys.size()> ops;
  for (size_t i = 0; i < keys.size(); ++i) {
    puts[i].key = keys[i] = std::to_string(i);
    ops[i].set_request_put(&puts[i]);
  }
  for (int i = 0; i < 70; ++i)
    ask<api::TxnResponse>(kStandby, MethodId::kKVTxn, api::TxnRequest{.success = {ops.data(), ops.size()}});
  const int64_t last = replica(leader(kSource)).state().store().revision();
  for (size_t i = kStandby; i < kMembers; ++i) rig.kill(i);
  for (size_t i = kStandby; i < kMembers; ++i) ASSERT_TRUE(rig.start(i).ok());
  EXPECT_EQ(put(kStandby, "k2"), last + 1) << error;
  EXPECT_EQ(front->last_watch_start, last - 63) << "8,192 events";
}

TEST_F(Standby, FailingWatchesBackOff) {
  front.emplace(*this);
  start_standby();
  front->ends_watches = true;
  put(kSource, "k1");
  rig.time.run_for(60 * kSecond);
  EXPECT_LT(front->watches.size(), 20u);
  EXPECT_TRUE(has(errors_of(leader(kStandby)), "the watch has ended"));
}

TEST_F(Standby, SlowHashRunsOnceOnASpareFollowerBesideCompactions) {
  front.emplace(*this).hash_ns = 8 * kSecond;
  start_standby();
  const auto call = send(kStandby, MethodId::kStandbyPromote,
                         StandbyPromoteRequest{.dry_run = true, .ignore_clients = true}, "");
  while (!call->ended) {
    const uint64_t began = rig.time.now();
    ASSERT_NE(put(kStandby, "k1"), 0);
    ASSERT_LT(rig.time.now() - began, kSecond / 10);
    rig.time.run_for(kSecond / 2);
    compact(kStandby, 2);
  }
  EXPECT_TRUE(call->reply<api::StandbyResponse>(arena).blockers.empty());
  EXPECT_EQ(front->hashed, std::vector<size_t>(2, leader(kSource) == 2 ? 1 : 2));
}

TEST_F(Standby, OneMembersWrongHashOrWatchDoesNotBreakIt) {
  front.emplace(*this).wrong_hashes = 1;
  front->losses = 1;
  start_standby();
  EXPECT_TRUE(has(errors_of(leader(kStandby)), "gave another hash"));
  put(kSource, "lost");
  put(kSource, "k1");
  EXPECT_EQ(get(kStandby, "lost"), "v");
}

// etcd 3.7.1 gave the file and the hashes, after a put of "a" and a restore with --bump-revision=1000.
TEST_F(Standby, HashesOfAnEtcdWithABumpedRevisionAreEqual) {
  std::string seed = read_text(QUORATE_SOURCE_DIR "/tests/core/standby/testdata/bumped.db");
  seed.replace(seed.size() - 32, 32, 32, 0);  // the rig's digest
  restore_source(seed);
  front.emplace(*this).recorded_hash = 2184902060;
  start_standby(seed);
  put(kSource, "b");
  front->recorded_hash = 1729370856;
  EXPECT_EQ(promote({.dry_run = true}), "");
  ask<api::DeleteRangeResponse>(kSource, MethodId::kKVDeleteRange,
                                api::DeleteRangeRequest{.key = "a", .range_end = "z"});
  front->recorded_hash = 2201479180;
  EXPECT_EQ(promote(), "");
}

TEST_F(Standby, AnUnfinishedCompactionOfAnEmptySourceDoesNotBreakIt) {
  front.emplace(*this);
  start_standby();
  const auto deleted = ask<api::DeleteRangeResponse>(kSource, MethodId::kKVDeleteRange,
                                                     api::DeleteRangeRequest{.key = kAll, .range_end = kAll});
  compact(kSource, deleted.header->revision);
  front->wrong_hashes = 100;
  EXPECT_EQ(promote({.dry_run = true}), "");
  EXPECT_EQ(state().role, StandbyRole::kFollowing);
  put(kSource, "k1");
  EXPECT_TRUE(has(promote({.dry_run = true}), "the source's hash is"));
}

TEST_F(Standby, TheOldSiteMayReturnAsTheNewPrimarysStandby) {
  start_standby();
  ASSERT_EQ(promote(), "");
  put(kStandby, "k1");
  for (size_t i = kSource; i < kStandby; ++i)
    rig.member(i).options.standby.urls = {rig.member(kStandby + i).client_url};
  restore_source(snapshot(kStandby));
  for (int second = 0; second < 20; ++second) {
    rig.time.run_for(kSecond);
    ASSERT_EQ(errors_of(kStandby), "");
  }
  ASSERT_EQ(promote({.ignore_clients = true}, kSource), "");
  rig.time.run_for(15 * kSecond);
  EXPECT_FALSE(has(errors_of(kStandby), "Stop"));
}

TEST_F(Standby, UrlOfAnotherClusterIsSkippedAndReported) {
  ClusterRig::Member& other = rig.add_machine();
  other.options.initial_cluster = {{other.name, {other.peer_url}}};
  ASSERT_TRUE(rig.start(kRival).ok());
  for (size_t i = kStandby; i < kMembers; ++i) {
    std::vector<std::string>& urls = rig.member(i).options.standby.urls;
    urls.insert(urls.begin(), other.client_url);
  }
  start_standby();
  for (size_t i = kSource; i < kStandby; ++i) rig.kill(i);
  rig.time.run_for(8 * kSecond);
  start_source();
  EXPECT_NE(put(kStandby, "k1"), 0) << error;
  EXPECT_TRUE(has(errors_of(kStandby), other.client_url + " is skipped"));

  // That cluster may be the source after a restore.
  for (size_t i = kSource; i < kStandby; ++i) rig.kill(i);
  EXPECT_TRUE(has(promote({.force = true}), "serves another cluster ID"));
  rig.kill(kRival);
  ASSERT_EQ(promote({.force = true}), "");
  ASSERT_TRUE(rig.start(kRival).ok());
  rig.time.run_for(15 * kSecond);
  EXPECT_TRUE(has(errors_of(kStandby), "another cluster serves at the old source's URL"));
}

TEST_F(Standby, AnotherStandbysPromotionStopsItAtOnceAndIsRemembered) {
  start_standby();
  start_rival();
  const int64_t lease = grant(kSource, 100);
  const size_t absent = follower(kStandby), reader = leader(kStandby), renewer = 3 + 4 + 5 - absent - reader;
  cut(absent, kSource);
  ASSERT_EQ(promote({.ignore_clients = true}, kRival), "");
  put(kRival, "k0", "new");
  const auto renewal = send(renewer, MethodId::kLeaseKeepAlive, api::LeaseKeepAliveRequest{.ID = lease}, "");
  EXPECT_TRUE(has(get(reader, "k0"), "another standby was promoted"));
  EXPECT_TRUE(wait([&] { return renewal->ended; }) && renewal->messages.empty());
  EXPECT_TRUE(has(promote({.force = true}), "another standby was promoted"));

  for (size_t i = 0; i < kMembers; ++i) rig.kill(i);
  for (size_t i = kStandby; i < kMembers; ++i) ASSERT_TRUE(rig.start(i).ok());
  ask<api::MoveLeaderResponse>(leader(kStandby), MethodId::kMaintenanceMoveLeader,
                               api::MoveLeaderRequest{.targetID = replica(absent).state().membership.self});
  ASSERT_EQ(leader(kStandby), absent);
  EXPECT_TRUE(has(errors_of(reader), "another standby was promoted"));
  EXPECT_TRUE(has(promote({.force = true}), "--ignore-fence"));
  EXPECT_EQ(promote({.force = true, .ignore_fence = true}), "");
}

TEST_F(Standby, WriteThatPassedTheFenceIsReported) {
  start_standby();
  ASSERT_EQ(promote({.ignore_clients = true}), "");
  rig.time.run_for(3 * kSecond);
  EXPECT_EQ(errors_of(kStandby), "");
  cut_link();
  api::AlarmRequest fence{.action = api::AlarmRequest::AlarmAction::kDeactivate,
                          .memberID = state().fence(),
                          .alarm = api::AlarmType::kCorrupt};
  ask<api::AlarmResponse>(kSource, MethodId::kMaintenanceAlarm, fence);
  set_alarm(kSource, api::kSealId, false);
  ASSERT_NE(put(kSource, "k1"), 0) << error;
  fence.action = api::AlarmRequest::AlarmAction::kActivate;
  ask<api::AlarmResponse>(kSource, MethodId::kMaintenanceAlarm, fence);
  rig.net.unblock_all();
  rig.time.run_for(15 * kSecond);
  EXPECT_TRUE(has(errors_of(kStandby), "has accepted writes since the promotion"));
}

TEST_F(Standby, FenceThatCannotBeLiftedIsNamed) {
  start_standby();
  const size_t source = leader(kSource);
  const auto call =
      send(kStandby, MethodId::kStandbyPromote, StandbyPromoteRequest{.ignore_clients = true}, "");
  ASSERT_TRUE(wait([&] { return replica(source).state().alarms.active(api::AlarmType::kCorrupt); }));
  cut_link();
  ASSERT_TRUE(wait([&] { return call->ended; }));
  const auto blockers = call->reply<api::StandbyResponse>(arena).blockers;
  ASSERT_EQ(blockers.size(), 2u);
  EXPECT_FALSE(has(std::string(blockers[0]), "stays in charge"));
  EXPECT_TRUE(has(std::string(blockers[1]), "memberID:" + std::to_string(state().fence())));
  EXPECT_TRUE(has(errors_of(kStandby), "may still be up"));
  rig.net.unblock_all();
  rig.time.run_for(10 * kSecond);
  EXPECT_EQ(errors_of(kStandby), "");
}

TEST_F(Standby, CancelledPromotionStopsAlsoThroughAFollower) {
  start_standby();
  for (const bool force : {false, true}) {
    if (force) cut_link();
    for (const size_t member : {leader(kStandby), follower(kStandby)}) {
      const auto call = send(member, MethodId::kStandbyPromote, StandbyPromoteRequest{.force = force}, "");
      rig.time.run_for(kSecond / 2);
      call->cancel();
      rig.time.run_for(15 * kSecond);
      ASSERT_EQ(state().attempts, 0u) << member;
    }
  }
}

}  // namespace
}  // namespace quorate::test
