// What a member knows beside its keys, and what it once refused, after a restart that finds it in the engine
// or in the log.
#include <gtest/gtest.h>

#include "support/node_rig.h"

namespace quorate::test {
namespace {

constexpr uint64_t kSecond = 1'000'000'000;

class Restart : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(rig_.start().ok());
    ASSERT_TRUE(
        rig_.call("/etcdserverpb.Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = 100, .ID = 7})->ok());
  }
  NodeRig rig_{"rocksdb", 1};
};

TEST_F(Restart, LeasesAndAlarmsAreInTheEngine) {
  using Alarm = api::AlarmRequest;
  rig_.put("leased", "1", 7);
  Alarm alarm{.action = Alarm::AlarmAction::kActivate, .memberID = 5, .alarm = api::AlarmType::kNoSpace};
  ASSERT_TRUE(rig_.call("/etcdserverpb.Maintenance/Alarm", alarm)->ok());
  rig_.executor.advance(20 * kSecond);  // so the log is not needed any more
  ASSERT_TRUE(rig_.stop().ok());
  ASSERT_TRUE(rig_.start().ok());

  const auto lease = rig_.call("/etcdserverpb.Lease/LeaseTimeToLive", api::LeaseTimeToLiveRequest{.ID = 7});
  ASSERT_TRUE(lease->ok()) << lease->text;
  EXPECT_EQ(rig_.reply<api::LeaseTimeToLiveResponse>(*lease).grantedTTL, 100);
  const auto alarms = rig_.call("/etcdserverpb.Maintenance/Alarm", Alarm());
  ASSERT_TRUE(alarms->ok()) << alarms->text;
  const auto found = rig_.reply<api::AlarmResponse>(*alarms);
  ASSERT_EQ(found.alarms.size(), 1u);
  EXPECT_EQ(found.alarms[0].memberID, 5u);
  rig_.executor.advance(101 * kSecond);
  EXPECT_FALSE(rig_.get("leased"));
}

// Nobody waits for the answer when the log is gone through again, and it decides as it did before.
TEST_F(Restart, WhatWasRefusedStaysRefused) {
  const auto revoke =
      rig_.call("/etcdserverpb.Lease/LeaseRevoke", api::LeaseRevokeRequest{.ID = 7}, /*wait=*/false);
  const auto put =
      rig_.call("/etcdserverpb.KV/Put", api::PutRequest{.key = "late", .value = "1", .lease = 7}, false);
  rig_.executor.run_until_idle();
  ASSERT_TRUE(revoke->ok()) << revoke->text;
  ASSERT_EQ(put->text, "etcdserver: requested lease not found");
  const int64_t revision = rig_.put("after", "1");
  rig_.power_cut(PowerCut::keep_none());  // of the engine: the log is synced
  ASSERT_TRUE(rig_.start().ok());
  EXPECT_FALSE(rig_.get("late"));
  EXPECT_EQ(rig_.put("after", "2"), revision + 1);
}

}  // namespace
}  // namespace quorate::test
