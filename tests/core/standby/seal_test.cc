// A source that its standby has replaced serves nothing stale.
#include "core/standby/fixture.h"

namespace quorate::test {
namespace {

class Seal : public Standby {
 protected:
  bool is_sealed() { return replica(leader(kSource)).state().alarms.is_sealed(); }
  // As `etcdctl alarm disarm` does.
  void disarm_listed_alarms() {
    for (const api::AlarmMember& alarm :
         ask<api::AlarmResponse>(kSource, MethodId::kMaintenanceAlarm, api::AlarmRequest()).alarms)
      set_alarm(kSource, alarm.memberID, false);
  }
  void expect_refusals(int64_t lease) {
    const api::RangeRequest range{.key = "k0"};
    api::RequestOp op;
    op.set_request_range(&range);
    for (size_t i = kSource; i < kStandby; ++i) {
      EXPECT_TRUE(has(get(i, "k0"), "use the new primary (Unavailable)"));
      ask<api::TxnResponse>(i, MethodId::kKVTxn, api::TxnRequest{.success = {&op, 1}});
      EXPECT_TRUE(has(error, "is sealed"));
      ask<api::RangeStreamResponse>(i, MethodId::kKVRangeStream, range);
      EXPECT_TRUE(has(error, "is sealed"));
      EXPECT_EQ(renew(i, lease), 0);
      EXPECT_TRUE(has(error, "use the new primary (FailedPrecondition)"));
      EXPECT_EQ(put(i, "k0"), 0);
    }
  }
};

TEST_F(Seal, RefusesReadsAndRenewalsOnceThePromotionReturnsAndOutlastsADisarm) {
  enable_auth();
  start_standby();
  const int64_t lease = grant(kSource, 900);
  ASSERT_EQ(promote({.ignore_clients = true}), "");
  cut_link();
  expect_refusals(lease);
  disarm_listed_alarms();
  expect_refusals(lease);

  const api::RangeRequest local{.key = "k0", .serializable = true};
  EXPECT_EQ(ask<api::RangeResponse>(kSource, MethodId::kKVRange, local).count, 1) << error;
  ask<api::HashKVResponse>(kSource, MethodId::kMaintenanceHashKV, api::HashKVRequest());
  EXPECT_EQ(error, "");
  EXPECT_FALSE(watch(kSource, 1)->ended);
  EXPECT_FALSE(snapshot().empty());
  EXPECT_TRUE(has(errors_of(kSource), "a standby has replaced this cluster"));
  rig.net.unblock_all();
  rig.time.run_for(10 * kSecond);
  EXPECT_EQ(errors_of(kStandby), "") << "the seal is its own, and still a fence";
}

TEST_F(Seal, IsNotRaisedByAnAbortedPromotionNorAfterTheFenceIsLifted) {
  start_standby();
  size_t paused = 0;
  const auto aborted = pause_before_fence(&paused);
  set_alarm(kSource, 99, true);
  rig.member(paused).machine->resume();
  ASSERT_TRUE(wait([&] { return aborted->ended; }));
  set_alarm(kSource, 99, false);
  rig.time.run_for(5 * kSecond);
  EXPECT_EQ(get(kSource, "k0"), "v");
  ASSERT_EQ(promote({.ignore_clients = true}), "");
  ASSERT_TRUE(is_sealed());
  set_alarm(kSource, state().fence(), false);
  set_alarm(kSource, api::kSealId, false);
  rig.time.run_for(10 * kSecond);
  EXPECT_EQ(get(kSource, "k0"), "v");
}

TEST_F(Seal, ReachesASourceThatReturnsAfterAForcedPromotion) {
  start_standby();
  const int64_t lease = grant(kSource, 900);
  cut_link();
  ASSERT_EQ(promote({.force = true}), "");
  rig.net.unblock_all();
  ASSERT_TRUE(wait([&] { return replica(kSource).state().alarms.is_sealed(); }));
  expect_refusals(lease);
  rig.time.run_for(5 * kSecond);
  EXPECT_EQ(errors_of(kStandby), "");
}

TEST_F(Seal, StopsASecondStandbyEvenWithoutTheFence) {
  start_standby();
  start_rival();
  ASSERT_EQ(promote({.ignore_clients = true}, kRival), "");
  disarm_listed_alarms();
  for (size_t i = kStandby; i < kMembers; ++i) rig.kill(i);
  for (size_t i = kStandby; i < kMembers; ++i) ASSERT_TRUE(rig.start(i).ok());
  rig.time.run_for(10 * kSecond);
  EXPECT_TRUE(has(get(kStandby, "k0"), "another standby was promoted"));
  EXPECT_TRUE(has(promote({.ignore_clients = true}), "another standby was promoted"));
  EXPECT_TRUE(has(promote({.force = true, .ignore_fence = true}), "the source answers"));
}

TEST_F(Seal, IsNamedByARestoreOfTheSource) {
  start_standby();
  ASSERT_EQ(promote({.ignore_clients = true}), "");
  restore_source(snapshot());
  EXPECT_TRUE(has(rig.logs(), "alarm disarm --fence"));
  EXPECT_TRUE(has(get(kSource, "k0"), "is sealed"));
}

}  // namespace
}  // namespace quorate::test
