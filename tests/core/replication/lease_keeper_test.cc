// The rules of LeaseKeeper.
#include "server/leases/lease_keeper.h"

#include "fixture.h"

namespace quorate::server {
namespace {

class LeaseKeeperTest : public ComponentTest {
 protected:
  static constexpr int64_t kLease = 7;

  void SetUp() override {
    lead();
    keeper.take_over();
    data->state.lessor.grant(kLease, 5, executor.now());
    keeper.tick();
  }
  void run_for(uint64_t ns, bool hears_majority = true, uint64_t tick_ns = LeaseKeeper::kTickNs) {
    for (const uint64_t end = executor.now() + ns; executor.now() < end;) {
      executor.advance(tick_ns);
      if (hears_majority) health.disks().on_report(other, {}, executor.now());
      keeper.tick();
    }
  }
  void renew() { keeper.serve({Question::kRenewLease, kLease, {}}, record_response()); }
  bool is_revoking() const { return proposals.size() != 0; }

  LeaseKeeper keeper{{executor, data->state.lessor, health, proposals, reads, queue, data->state.auth,
                      data->state.standby, data->state.alarms, data->status, *data->env.metrics,
                      [this](const AskCall&, ReadBarriers::Done done) { done(denial); }},
                     {scheduler, data->state.lessor, proposals, data->status, 0, 0}};
};

TEST_F(LeaseKeeperTest, AnAbandonedLeaseIsRevokedOnce) {
  run_for(4500 * kMs);
  EXPECT_FALSE(is_revoking());
  run_for(2 * kSec);
  EXPECT_EQ(proposals.size(), 1u);
  commit();
  apply();
  EXPECT_FALSE(data->state.lessor.exists(kLease));
}

TEST_F(LeaseKeeperTest, TimeWithoutAMajorityOrInAPauseDoesNotCount) {
  run_for(60 * kSec, false);
  run_for(60 * kSec, true, 60 * kSec);
  EXPECT_FALSE(is_revoking());
  run_for(6 * kSec);
  EXPECT_TRUE(is_revoking());
}

TEST_F(LeaseKeeperTest, ALeaseDoesNotExpireWhileItsRenewalWaitsForAMajority) {
  renew();
  run_for(6 * kSec);
  EXPECT_TRUE(results.empty());
  EXPECT_FALSE(is_revoking());
  confirm_reads();
  EXPECT_EQ(results, Results{"5"});
}

TEST_F(LeaseKeeperTest, ADeniedRenewalDoesNotKeepTheLease) {
  denial = api::rpc_error(api::Error::kPermissionDenied);
  renew();
  EXPECT_EQ(results, Results{denial->text});
  run_for(6 * kSec);
  EXPECT_TRUE(is_revoking());
}

TEST_F(LeaseKeeperTest, ADeposedLeaderNeitherRenewsNorRevokes) {
  renew();
  queue.on_not_leader();
  keeper.on_not_leader();
  confirm_reads();
  EXPECT_EQ(results, Results{"not leader"});
  run_for(60 * kSec);
  EXPECT_FALSE(is_revoking());
}

TEST_F(LeaseKeeperTest, TheRenewalOfACheckpointedLeaseWaitsForItsReset) {
  ASSERT_TRUE(data->state.lessor.apply_checkpoint(*data->state.lessor.next_checkpoint(kLease, executor.now()),
                                                  1, executor.now()));
  renew();
  confirm_reads();
  EXPECT_TRUE(results.empty());
  commit();
  apply();
  EXPECT_EQ(results, Results{"5"});
  EXPECT_FALSE(data->state.lessor.checkpoint(kLease));
}

}  // namespace
}  // namespace quorate::server
