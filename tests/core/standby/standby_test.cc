// What a standby does in particular situations. simulation_test.cc has random faults.
#include "core/standby/fixture.h"
#include "server/standby/other_clients.h"

namespace quorate::test {
namespace {

TEST_F(Standby, CopiesRevisionsLeasesCompactionAndUsers) {
  enable_auth();
  const std::string seed = snapshot();
  put(kSource, "k1", "before the start", grant(kSource, 500));
  for (size_t i = kStandby; i < kMembers; ++i) rig.member(i).options.apply_slice_keys = i - 2;
  start_standby(seed);
  for (int i = 0; i < 10; ++i) put(kSource, "k/many/" + std::to_string(i));
  ask<api::DeleteRangeResponse>(kSource, MethodId::kKVDeleteRange,
                                api::DeleteRangeRequest{.key = "k/", .range_end = "k0"});
  put_both("k2", "k3");
  grant(kSource, 700);
  put(kSource, "k4", "expires", grant(kSource, 2));
  compact(kSource, 7);
  ask<api::AuthUserAddResponse>(kSource, MethodId::kAuthUserAdd,
                                api::AuthUserAddRequest{.name = "new", .password = "new"});
  ask<api::AuthRoleDeleteResponse>(kSource, MethodId::kAuthRoleDelete,
                                   api::AuthRoleDeleteRequest{.role = "app"});
  rig.time.run_for(8 * kSecond);
  expect_equal();
  EXPECT_NE(token(kStandby, "new"), "");
  EXPECT_TRUE(has(get(kStandby, "k1", "app"), "permission denied"));

  for (size_t i = kStandby; i < kMembers; ++i) rig.kill(i);
  put(kSource, "k5");
  for (size_t i = kStandby; i < kMembers; ++i) ASSERT_TRUE(rig.start(i).ok());
  EXPECT_EQ(get(kStandby, "k5"), "v");
  rig.time.run_for(kSecond);
  expect_equal();
}

TEST_F(Standby, ForwardsWritesAndRespondsWithItsOwnHeader) {
  enable_auth();
  start_standby();
  const size_t member = follower(kStandby);
  const auto response = ask<api::PutResponse>(
      member, MethodId::kKVPut, api::PutRequest{.key = "k0", .value = "new", .prev_kv = true}, "app");
  ASSERT_EQ(error, "");
  EXPECT_EQ(response.header->cluster_id, rig.member(member).node->cluster_id());
  EXPECT_EQ(response.header->revision, replica(member).state().store().revision());
  EXPECT_EQ(response.prev_kv->value, "v");
  EXPECT_EQ(get(kSource, "k0"), "new");
  put(member, "k1", "v", 12345);
  EXPECT_TRUE(has(error, "lease not found"));
  compact(member, response.header->revision);
  EXPECT_EQ(replica(member).state().store().compacted(), response.header->revision);

  // The source sees only root, so the standby must refuse these.
  EXPECT_EQ(put(member, "other", "v", 0, "app"), 0);
  const int64_t lease = grant(kSource, 100);
  put(kSource, "other", "v", lease);
  ask<api::LeaseRevokeResponse>(member, MethodId::kLeaseRevoke, api::LeaseRevokeRequest{.ID = lease}, "app");
  EXPECT_TRUE(has(error, "permission denied"));
  ask<api::StandbyResponse>(member, MethodId::kStandbyPromote, StandbyPromoteRequest(), "app");
  EXPECT_TRUE(has(error, "permission denied"));

  ask<api::AuthRoleAddResponse>(member, MethodId::kAuthRoleAdd, api::AuthRoleAddRequest{.name = "r"});
  EXPECT_TRUE(has(error, "on its source"));
  set_alarm(member, 1, true);
  EXPECT_TRUE(has(error, "cannot be fenced"));

  // The standby logs in again when its token has expired or its source has restarted.
  for (size_t i = kSource; i < kStandby; ++i) rig.kill(i);
  start_source();
  rig.time.run_for(2 * kSecond);
  EXPECT_NE(put(member, "k2"), 0) << error;
}

TEST_F(Standby, LeasesEndOnlyOnTheSourceUntilThePromotion) {
  start_standby();
  const int64_t lease = grant(kStandby, 3);
  put(kStandby, "k1", "v", lease);
  for (int i = 0; i < 8; ++i) {
    rig.time.run_for(kSecond);
    EXPECT_EQ(renew(i < 5 ? kSource : follower(kStandby), lease), 3);
  }
  EXPECT_EQ(ask<api::LeaseTimeToLiveResponse>(kStandby, MethodId::kLeaseTimeToLive,
                                              api::LeaseTimeToLiveRequest{.ID = lease, .keys = true})
                .keys.size(),
            1u);
  ASSERT_EQ(promote(), "");
  rig.time.run_for(2500 * kMillisecond);
  EXPECT_EQ(get(kStandby, "k1"), "v");
  rig.time.run_for(2 * kSecond);
  EXPECT_EQ(get(kStandby, "k1"), "");
}

TEST_F(Standby, PromotionTakesTheTtlOfALeaseThatWasGrantedAgain) {
  grant(kSource, 100, 7);
  start_standby();
  ask<api::LeaseRevokeResponse>(kSource, MethodId::kLeaseRevoke, api::LeaseRevokeRequest{.ID = 7});
  grant(kSource, 900, 7);
  ASSERT_EQ(promote(), "");
  expect_equal();
}

TEST_F(Standby, ReadWaitsForTheSourcesRevision) {
  start_standby();
  const size_t member = follower(kStandby);
  cut(leader(kStandby), kSource);
  put(kSource, "k0", "new");
  EXPECT_TRUE(has(get(member, "k0"), "timed out"));
  rig.net.unblock_all();
  EXPECT_EQ(get(member, "k0"), "new");
  cut_link();
  rig.time.run_for(10 * kSecond);
  EXPECT_TRUE(has(get(member, "k0"), "cannot reach its source"));
  EXPECT_TRUE(has(check(), "not following"));
  // The alert rules use these.
  telemetry::MetricsWriter page;
  rig.member(member).node->monitor().write_metrics(&page);
  EXPECT_TRUE(has(page.text(), "\nquorate_standby_role{role=\"broken\"} 0\n"));
  constexpr std::string_view kLag = "\nquorate_standby_lag_seconds ";
  EXPECT_GT(std::stod(page.text().substr(page.text().find(kLag) + kLag.size())), 10);
}

TEST_F(Standby, PromotionRefusesOtherClientsAndDryRunChangesNothing) {
  start_standby();
  const auto other = watch(kSource + 1, 0);
  EXPECT_TRUE(has(check(), "1 watch stream"));
  EXPECT_TRUE(has(promote(), "1 watch stream"));
  other->cancel();
  const auto holder = rig.client().open(rig.member(kSource).client_url, "/etcdserverpb.Lease/LeaseKeepAlive");
  holder->send(api::LeaseKeepAliveRequest{.ID = grant(kSource, 100)});
  EXPECT_TRUE(has(promote(), "1 keep-alive stream"));
  holder->cancel();
  bool reads = true;
  std::function<void()> read = [&] {
    send(kSource, MethodId::kKVRange, api::RangeRequest{.key = "k0"}, "");
    if (reads) rig.client_machine().at(rig.client_machine().now() + kSecond / 4, [&] { read(); });
  };
  read();
  EXPECT_TRUE(has(promote(), "read(s) on the source"));
  reads = false;
  rig.time.run_for(kSecond);

  const Index source_log = replica(leader(kSource)).state().store().applied();
  EXPECT_EQ(promote({.dry_run = true}), "");
  EXPECT_EQ(replica(leader(kSource)).state().store().applied(), source_log);
  EXPECT_EQ(state().role, StandbyRole::kFollowing);

  rig.kill(follower(kSource));
  rig.time.run_for(2 * kSecond);
  EXPECT_TRUE(has(promote(), "cannot tell whether"));
  EXPECT_EQ(promote({.ignore_clients = true}), "");
  EXPECT_EQ(promote(), "") << "it may be repeated";
  EXPECT_EQ(put(leader(kSource), "k0"), 0);
  EXPECT_TRUE(has(error, "corrupt cluster"));
}

TEST_F(Standby, MemberThatMissedThePromotionDoesNotRespondFromTheSource) {
  start_standby();
  const int64_t lease = grant(kStandby, 100);
  const size_t first = leader(kStandby), stale = follower(kStandby);
  cut(stale, kStandby);
  ASSERT_EQ(promote({.ignore_clients = true}, first), "");
  put(first, "k0", "new");
  EXPECT_NE(get(stale, "k0"), "v");
  EXPECT_EQ(renew(stale, lease), 0);
  EXPECT_NE(error, "");
}

TEST_F(Standby, AnotherFenceStopsThePromotion) {
  start_standby();
  set_alarm(kSource, 99, true);
  EXPECT_TRUE(has(promote(), "CORRUPT alarm for 63"));
  set_alarm(kSource, 99, false);

  size_t paused = 0;
  const auto call = pause_before_fence(&paused);
  set_alarm(kSource, 99, true);
  rig.member(paused).machine->resume();
  ASSERT_TRUE(wait([&] { return call->ended; }));
  EXPECT_TRUE(has(state().cause, "CORRUPT alarm for 63"));
  rig.time.run_for(kSecond);
  EXPECT_EQ(replica(leader(kSource)).state().alarms.get(api::AlarmType::kCorrupt).size(), 1u)
      << "only its own is lifted";
}

TEST_F(Standby, ChangeOfUsersAbortsAndALateRequestAffectsNoLaterFence) {
  start_standby();
  size_t paused = 0;
  const auto call = pause_before_fence(&paused);
  const uint64_t first_fence = replica(paused).state().standby.fence();
  ask<api::AuthRoleAddResponse>(kSource, MethodId::kAuthRoleAdd, api::AuthRoleAddRequest{.name = "r"});
  rig.member(paused).machine->resume();
  ASSERT_TRUE(wait([&] { return call->ended; }));
  EXPECT_TRUE(
      has(std::string(call->reply<api::StandbyResponse>(arena).blockers[0]), "users or roles changed"));
  EXPECT_NE(put(kStandby, "k1"), 0) << error;

  set_alarm(kSource, first_fence, true);
  EXPECT_NE(put(kStandby, "k2"), 0) << error;
  ASSERT_EQ(promote(), "");
  set_alarm(kSource, first_fence, false);
  EXPECT_EQ(put(kSource, "k3"), 0);
  expect_equal();
}

TEST_F(Standby, DroppedRevisionBreaksIt) {
  front.emplace(*this);
  start_standby();
  put(kSource, "lost");
  put(kSource, "k1");
  expect_broken("sent revision 4 in place of 3");
}

TEST_F(Standby, DroppedEventBreaksItWhenItsKeyChangesAgain) {
  front.emplace(*this);
  start_standby();
  put_both("lost", "k1");
  put_both("k2", "lost");
  expect_broken("revision 4 of the source does not fit");
  EXPECT_FALSE(replica(kStandby).state().store().get("k2"));
}

TEST_F(Standby, DroppedEventIsFoundByTheNextComparison) {
  front.emplace(*this);
  for (size_t i = kStandby; i < kMembers; ++i)
    rig.member(i).options.standby.compare_interval_ns = 15 * kSecond;
  start_standby();
  put_both("lost", "k1");
  expect_broken("the source's hash is");
}

TEST_F(Standby, RestoredSourceBreaksIt) {
  const std::string old = snapshot();
  restore_source(old);  // for the same cluster ID
  put(kSource, "k1");
  start_standby();
  restore_source(old);
  expect_broken("restored");
}

TEST_F(Standby, RestoredSourceWithTheSameIdRevisionAndKeyCountBreaksIt) {
  const std::string old = snapshot();
  restore_source(old);
  put(kSource, "k1", "one history");
  start_standby();
  cut_link();
  restore_source(old);
  put(kSource, "k1", "another");
  rig.net.unblock_all();
  expect_broken("other events in revision 3");
}

TEST_F(Standby, CompactedGapBreaksIt) {
  start_standby();
  for (size_t i = kStandby; i < kMembers; ++i) rig.kill(i);
  put(kSource, "k1");
  compact(kSource, put(kSource, "k2"));
  for (size_t i = kStandby; i < kMembers; ++i) ASSERT_TRUE(rig.start(i).ok());
  expect_broken("has compacted the changes after revision 2");
}

TEST_F(Standby, ForcedSourceBreaksIt) {
  start_standby();
  for (size_t i = kSource; i < kStandby; ++i) rig.kill(i);
  rig.member(kSource).options.force_new_cluster = true;
  ASSERT_TRUE(rig.start(kSource).ok());
  ASSERT_TRUE(wait_for_role(StandbyRole::kBroken));
  EXPECT_TRUE(has(get(kStandby, "k0"), "restore it from a new snapshot"));
}

TEST_F(Standby, ForcedMemberKeepsTheSourcesRevisions) {
  start_standby();
  for (size_t i = kStandby; i < kMembers; ++i) rig.kill(i);
  rig.member(kStandby).options.force_new_cluster = true;
  ASSERT_TRUE(rig.start(kStandby).ok() && rig.run_until_ready());
  EXPECT_EQ(put(kStandby, "k1"), 3) << error;
  EXPECT_EQ(contents(kStandby), contents(kSource));
}

TEST_F(Standby, ForcedPromotionHoldsAPrefixAndFencesASourceThatReturns) {
  enable_auth();
  start_standby();
  EXPECT_TRUE(has(promote({.force = true}), "the source answers"));
  const int64_t last = put(kStandby, "k1", "v", grant(kStandby, 900));
  const std::string prefix = contents(kSource);
  cut_link();
  put(kSource, "k2");
  EXPECT_EQ(promote({.dry_run = true, .force = true}), "");
  EXPECT_EQ(state().role, StandbyRole::kFollowing);
  ASSERT_EQ(promote({.force = true}), "");
  EXPECT_EQ(state().promoted_revision, last);
  EXPECT_EQ(contents(kStandby), prefix);
  EXPECT_EQ(put(kStandby, "k3"), last + 1);
  rig.net.unblock_all();
  ASSERT_TRUE(wait([&] { return replica(kStandby).state().standby.source_fenced; }));
  EXPECT_EQ(put(kSource, "k4"), 0);
}

TEST_F(Standby, SourceThatRefusesTheLoginIsNotLost) {
  enable_auth();
  start_standby();
  ask<api::AuthUserChangePasswordResponse>(
      kSource, MethodId::kAuthUserChangePassword,
      api::AuthUserChangePasswordRequest{.name = "root", .password = "new"});
  rig.time.run_for(5 * kSecond);
  EXPECT_TRUE(has(promote({.force = true}), "refuses the standby"));
}

TEST_F(Standby, ForcedPromotionDoesNotAcknowledgeAWriteThatOnlyTheSourceHas) {
  start_standby();
  const size_t first = leader(kStandby), stale = follower(kStandby);
  for (size_t i = kStandby; i < kMembers; ++i) cut(i, i == stale ? kStandby : kSource);
  ASSERT_EQ(promote({.force = true}, first), "");
  const auto call = send(stale, MethodId::kKVPut, api::PutRequest{.key = "k1"}, "");
  ASSERT_TRUE(wait([&] { return replica(kSource).state().store().revision() == 3; }));
  EXPECT_EQ(put(first, "k2"), 3);
  rig.net.unblock_all();
  ASSERT_TRUE(wait([&] { return call->ended; }));
  EXPECT_TRUE(has(call->text, "promoted without"));
}

TEST_F(Standby, BumpedRevisionSurvivesARestartAndCompactsWatches) {
  constexpr int64_t kBump = 1'000'000'000;
  start_standby();
  const auto waiting = watch(kStandby, 10);
  cut_link();
  ASSERT_EQ(promote({.force = true, .bump_revision = kBump}), "");
  EXPECT_TRUE(wait([&] { return waiting->ended; }));
  const auto resumed = watch(kStandby, 10), fresh = watch(kStandby, kBump + 3);
  EXPECT_EQ(put(kStandby + 1, "k1"), kBump + 3);
  ASSERT_TRUE(wait([&] { return resumed->messages.size() > 1 && fresh->messages.size() > 1; }));
  EXPECT_EQ(resumed->reply<api::WatchResponse>(arena, 1).compact_revision, kBump + 2);
  EXPECT_EQ(fresh->reply<api::WatchResponse>(arena, 1).events[0].kv->key, "k1");
  rig.time.run_for(60 * kSecond);  // for the scrub
  const std::string before = contents(kStandby);
  for (size_t i = kStandby; i < kMembers; ++i) {
    EXPECT_EQ(replica(i).env().metrics->damage_reports, 0u);
    rig.kill(i);
    rig.member(i).options.standby = {};
  }
  for (size_t i = kStandby; i < kMembers; ++i) ASSERT_TRUE(rig.start(i).ok());
  EXPECT_EQ(contents(kStandby), before);
  EXPECT_EQ(get(kStandby, "k0"), "v");
}

TEST_F(Standby, RoleIsNeitherLostWithTheFlagNorCarriedByASnapshot) {
  start_standby();
  const std::string file = snapshot(kStandby);
  const size_t member = follower(kStandby);
  const StandbyOptions flags = std::exchange(rig.member(member).options.standby, {});
  rig.kill(member);
  ASSERT_TRUE(rig.start(member).ok());
  EXPECT_EQ(put(member, "k1"), 0);
  EXPECT_TRUE(has(error, "start it with --standby-of"));
  const auto errors =
      ask<api::StatusResponse>(member, MethodId::kMaintenanceStatus, api::StatusRequest()).errors;
  EXPECT_TRUE(
      has(std::string(errors.empty() ? "" : errors[errors.size() - 1]), "start it with --standby-of"));

  // The way back.
  for (size_t i = kStandby; i < kMembers; ++i) rig.kill(i);
  restore_source(file);
  EXPECT_EQ(put(kSource, "k1"), 3);
  ASSERT_TRUE(rig.stop(kSource));
  rig.member(kSource).options.standby = flags;
  EXPECT_TRUE(has(rig.start(kSource).text(), "is not a standby's"));
}

TEST(StandbyFormat, RecordAndCommandOfThisReleaseStayReadable) {
  using namespace std::string_view_literals;
  constexpr auto kRecord =
      "\x08\x03\x10\x07\x18\x64\x20\x02\x28\x05\x30\x06\x38\x09\x40\x01\x48\x01\x52\x01x"sv;
  const server::StandbyState state{StandbyRole::kPrimary, 7, 100, 2, 5, 6, 9, true, true, "x"};
  server::StandbyState read;
  EXPECT_TRUE(decode(kRecord, &read) && read == state);
  EXPECT_EQ(encode(state), kRecord);
  constexpr auto kCommand = "\x08\x06\x10\x01\x18\x02\x20\x03\x28\x04\x30\x05\x52\x01x\x5a\x01y"sv;
  server::StandbyCommand command;
  ASSERT_TRUE(decode(kCommand, &command));
  EXPECT_TRUE(command.kind == server::StandbyCommand::Kind::kPromote && command.fence == 2 &&
              command.revision == 3);
  EXPECT_EQ(encode(command), kCommand);
  EXPECT_FALSE(decode("\x08\x09"sv, &read));
  EXPECT_FALSE(decode(""sv, &command));
}

TEST(StandbyFormat, ReadsEtcdsMetrics) {
  const auto counts = server::standby::parse_client_counts(
      "# TYPE etcd_debugging_mvcc_watch_stream_total gauge\n\netcd_debugging_mvcc_watch_stream_total 3\n"
      "etcd_server_id{server_id=\"8e9e05c52164694d\"} 1\n"
      "grpc_server_started_total{grpc_method=\"Put\",grpc_service=\"etcdserverpb.KV\"} 5\n"
      "grpc_server_started_total{grpc_method=\"Range\",grpc_service=\"etcdserverpb.KV\"} 1.234567e+06\n");
  EXPECT_EQ(counts.member, 0x8e9e05c52164694d);
  EXPECT_EQ(counts.watch_streams, 3u);
  EXPECT_EQ(counts.range_calls, 1'234'567u);
}

}  // namespace
}  // namespace quorate::test
