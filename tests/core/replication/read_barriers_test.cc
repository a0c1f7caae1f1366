// ReadBarriers, and the Scheduler that makes reads share a step.
#include "fixture.h"

namespace quorate::server {
namespace {

using ReadBarriersTest = ComponentTest;

TEST_F(ReadBarriersTest, ReadsOfOneIterationShareAStepAndARound) {
  lead();
  const int steps_before = steps;
  const uint64_t sequence_before = read_sequence;
  for (int i = 0; i < 3; ++i) reads.wait(record());
  executor.run_until_idle();
  EXPECT_EQ(steps, steps_before + 1);
  EXPECT_EQ(reads.size(), 3u);
  confirm_reads();
  EXPECT_EQ(read_sequence, sequence_before + 1);
  EXPECT_EQ(results, Results(3, "ok"));
  EXPECT_TRUE(reads.is_idle());
}

TEST_F(ReadBarriersTest, ARenewalWaitsOnlyForEntriesOfItsLease) {
  lead();
  raft.propose({put_entry("a"), revoke_entry(7)});
  commit();
  reads.wait([&](const MaybeError&) { results.emplace_back("read"); });
  for (const int lease : {7, 8})
    reads.wait_for_lease(lease, [&, lease](const MaybeError&) { results.push_back(std::to_string(lease)); });
  confirm_reads();
  EXPECT_EQ(results, Results{"8"});
  apply();
  EXPECT_EQ(results, (Results{"8", "read", "7"}));
}

TEST_F(ReadBarriersTest, AReadSurvivesAChangeOfLeader) {
  lead();
  reads.wait(record());
  ASSERT_TRUE(reads.submit());
  follow();
  EXPECT_TRUE(results.empty());
  EXPECT_TRUE(reads.submit());
}

TEST_F(ReadBarriersTest, AReadWithoutALeaderTimesOut) {
  reads.wait(record());
  EXPECT_FALSE(reads.submit());
  executor.advance(kTimeoutNs - 1);
  reads.expire();
  EXPECT_TRUE(results.empty());
  executor.advance(1);
  reads.expire();
  EXPECT_EQ(results, Results{text_of(api::Error::kTimeout)});
}

TEST_F(ReadBarriersTest, AStopFailsOpenAndLaterReads) {
  lead();
  reads.wait(record());
  reads.submit();
  reads.wait(record());
  scheduler.stop(api::rpc_error(api::Error::kStopped));
  reads.fail_all(*scheduler.stop_error());
  reads.wait(record());
  EXPECT_EQ(results, Results(3, text_of(api::Error::kStopped)));
}

}  // namespace
}  // namespace quorate::server
