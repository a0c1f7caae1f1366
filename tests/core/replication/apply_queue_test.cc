// When ApplyQueue applies, yields and notifies.
#include "fixture.h"

namespace quorate::server {
namespace {

class ApplyQueueTest : public ComponentTest {
 protected:
  void commit_puts(int count) {
    lead();
    for (int i = 0; i < count; ++i) propose(put_entry("k" + std::to_string(i)));
    commit();
  }
  void begin_large_delete() {
    commit_puts(50);
    apply();
    results.clear();
    const api::DeleteRangeRequest request{.key = "k", .range_end = "l"};
    propose(encode_entry(EntryKind::kDeleteRange, wire::encode_to_string(request)));
    commit();
    queue.run_soon();
    executor.step();
    ASSERT_EQ(queue.backlog_bytes(), 0u);
    ASSERT_FALSE(queue.is_idle());
  }
};

TEST_F(ApplyQueueTest, ResponsesLeaveInGroups) {
  commit_puts(100);
  queue.run_soon();
  EXPECT_TRUE(results.empty());
  executor.step();
  EXPECT_EQ(results.size(), 64u);
  EXPECT_TRUE(queue.progress().has_more_responses);
  executor.run_until_idle();
  EXPECT_EQ(results, Results(100, "ok"));
  EXPECT_TRUE(queue.is_idle());
}

class SingleMemberApply : public ComponentTest {
 protected:
  SingleMemberApply() : ComponentTest(1) {}

  // How many of 100 committed puts are answered in the first loop iteration.
  size_t first_group() {
    raft.campaign();
    drain();
    apply();
    for (int i = 0; i < 100; ++i) propose(put_entry("k" + std::to_string(i)));
    submit();
    queue.run_soon();
    const size_t answered = results.size();
    executor.run_until_idle();
    EXPECT_EQ(results, Results(100, "ok"));
    return answered;
  }
};

TEST_F(SingleMemberApply, AnswersAllAtOnce) { EXPECT_EQ(first_group(), 100u); }

TEST_F(SingleMemberApply, AnswersInGroupsBesideLongReads) {
  has_long_reads = true;
  EXPECT_EQ(first_group(), 64u);
}

TEST_F(ApplyQueueTest, NoSubscriberSeesAHalfAppliedEntry) {
  begin_large_delete();
  queue.when_applied(Index(1), [&] { results.emplace_back("subscriber"); });
  executor.run_until_idle();
  EXPECT_EQ(results, (Results{"ok", "subscriber"}));
}

TEST_F(ApplyQueueTest, AStopFailsTheWaiterOfAHalfAppliedEntry) {
  begin_large_delete();
  scheduler.stop(api::rpc_error(api::Error::kStopped));
  queue.fail_all(*scheduler.stop_error());
  executor.run_until_idle();
  EXPECT_EQ(results, Results{text_of(api::Error::kStopped)});
}

TEST_F(ApplyQueueTest, ASnapshotDropsTheBacklogAndFailsItsWaiters) {
  commit_puts(2);
  queue.on_snapshot(raft.term());
  apply();
  EXPECT_EQ(results, Results(2, text_of(api::Error::kTimeoutDueToLeaderFail)));
  EXPECT_EQ(data->state.store().revision(), 1);
}

TEST_F(ApplyQueueTest, AChangeOfUsersThatWasOverwrittenIsNotAwaited) {
  lead();
  raft::Entry entry{raft.term(), last() + 1, raft::EntryType::kNormal,
                    encode_entry(EntryKind::kAuthChange, "x")};
  queue.on_append({&entry, 1});
  EXPECT_TRUE(queue.progress().has_unapplied_auth_change);
  entry.data = put_entry("a");
  queue.on_append({&entry, 1});
  EXPECT_FALSE(queue.progress().has_unapplied_auth_change);
}

}  // namespace
}  // namespace quorate::server
