// A Lock or Campaign call whose key is gone fails at once, and not only when its turn comes.
#include <gtest/gtest.h>

#include "support/node_rig.h"

namespace quorate::test::lock_expiry {
namespace {

constexpr uint64_t kSecond = 1'000'000'000;

// The parameter: Campaign, and not Lock.
class LockExpiry : public testing::TestWithParam<bool> {
 protected:
  void SetUp() override {
    ASSERT_TRUE(rig_.start().ok());
    ASSERT_TRUE(contend(1)->ok());
  }
  plugin::Ref<ClientCall> contend(int64_t lease, int64_t ttl = 1000) {
    rig_.call("/etcdserverpb.Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = ttl, .ID = lease});
    if (!GetParam()) return rig_.call("/v3lockpb.Lock/Lock", api::LockRequest{.name = "m", .lease = lease});
    return rig_.call("/v3electionpb.Election/Campaign", api::CampaignRequest{.name = "m", .lease = lease});
  }
  void revoke(int64_t lease) {
    ASSERT_TRUE(rig_.call("/etcdserverpb.Lease/LeaseRevoke", api::LeaseRevokeRequest{.ID = lease})->ok());
    rig_.executor.advance(kSecond / 10);
  }
  static std::string expired() {
    return GetParam() ? "election: session is expired" : "mutex: session is expired";
  }

  NodeRig rig_{"memory", 1};
};

TEST_P(LockExpiry, AnExpiredLeaseEndsOnlyItsOwnWait) {
  const auto second = contend(2, 5), third = contend(3);
  rig_.executor.advance(4 * kSecond);
  ASSERT_FALSE(second->ended);
  rig_.executor.advance(3 * kSecond);
  EXPECT_EQ(second->text, expired());
  EXPECT_FALSE(third->ended);
  revoke(1);
  EXPECT_TRUE(third->ok()) << third->text;
}

TEST_P(LockExpiry, ARevokedLeaseEndsTheWaitAfterTheQueueHasMoved) {
  const auto second = contend(2), third = contend(3);
  revoke(1);
  ASSERT_TRUE(second->ok()) << second->text;
  ASSERT_FALSE(third->ended);
  revoke(3);
  EXPECT_EQ(third->text, expired());
}

TEST_P(LockExpiry, ADeletedKeyEndsAllCallsOfItsLease) {
  const auto second = contend(2), again = contend(2);
  ASSERT_FALSE(second->ended || again->ended);
  ASSERT_TRUE(rig_.call("/etcdserverpb.KV/DeleteRange", api::DeleteRangeRequest{.key = "m/2"})->ok());
  rig_.executor.advance(kSecond / 10);
  EXPECT_EQ(second->text, expired());
  EXPECT_EQ(again->text, expired());
  EXPECT_FALSE(rig_.get("m/2"));
}

INSTANTIATE_TEST_SUITE_P(Calls, LockExpiry, testing::Bool());

}  // namespace
}  // namespace quorate::test::lock_expiry
