// A learner that is paused during its snapshot, and the log that the leader keeps for it on disk.
#include "base/buggify.h"
#include "rig_test.h"

namespace quorate::test {
namespace {

constexpr uint64_t kMiB = 1 << 20;
constexpr uint64_t kSegment = 256 << 10;
constexpr char kWal[] = "/data/member/wal";

class CatchUpTest : public RigTest {
 protected:
  explicit CatchUpTest(size_t members = 3) : RigTest(members) {
    for (size_t i = 0; i < rig.size(); ++i) {
      rig.member(i).options.wal_segment_bytes = kSegment;
      rig.member(i).options.max_request_bytes = 64 << 10;  // a larger one would raise the segments' size
      rig.member(i).options.snapshot_entries = 10;
    }
    // Saves writing the 64 MiB that a leader keeps in memory.
    buggify_decides = [](const char* site, uint32_t) {
      return std::string_view(site) == "server: a member catches up from the disk";
    };
  }
  ~CatchUpTest() override { buggify_decides = nullptr; }

  // Returns with the learner paused in the middle of its snapshot.
  void pause_learner() {
    start_all();
    leader = rig.leader();
    write(60);
    rig.time.run_for(6 * kSecond);
    learner = add(true, leader);
    ASSERT_NE(added, 0u) << last_text;
    rig.member(learner).options.snapshot_bytes_per_second = kMiB;
    rig.member(learner).options.cache_bytes = 64 << 10;
    ASSERT_TRUE(rig.start(learner).ok());
    ASSERT_TRUE(
        runs_until([&] { return rig.member(learner).joined() && server(learner).snapshots().fetching(); }));
    rig.time.run_for(kSecond / 2);
    ASSERT_EQ(snapshots(), 0u) << "the rate is not kept";
    rig.member(learner).machine->pause();
  }
  void fall_behind() {
    ASSERT_NO_FATAL_FAILURE(pause_learner());
    write(60);
    ASSERT_TRUE(runs_until([&] { return retained().size() >= 8; })) << rig.logs();
  }
  void write(int count) {
    for (int i = 0; i < count; ++i)
      ASSERT_TRUE(put(leader, "k" + std::to_string(written++ % 60), std::string(50'000, 'v'))) << last_text;
  }
  void expect_caught_up() {
    rig.member(learner).machine->resume();
    const Index applied = server(leader).state().store().applied();
    ASSERT_TRUE(
        runs_until([&] { return server(learner).state().store().applied() >= applied; }, 60 * kSecond))
        << rig.logs();
    rig.time.run_for(kSecond);
    EXPECT_EQ(server(learner).state().store().state_hash(), server(leader).state().store().state_hash());
    expect_freed(kSecond);
  }
  void expect_freed(uint64_t within_ns) {
    EXPECT_TRUE(runs_until([&] { return retained().empty(); }, within_ns)) << rig.logs();
  }
  uint64_t snapshots() { return server(learner).env().metrics->installed_snapshots; }
  std::vector<std::string> retained() {
    std::vector<std::string> names = rig.member(leader).files->names(kWal);
    std::erase_if(names, [](const std::string& name) { return !name.starts_with("retained-"); });
    return names;
  }
  bool logged(std::string_view text) { return rig.logs().find(text) != std::string::npos; }

  size_t leader = 0;
  size_t learner = 0;
  int written = 0;
};

TEST_F(CatchUpTest, OneSnapshotIsEnoughAfterALongPause) {
  ASSERT_NO_FATAL_FAILURE(fall_behind());
  rig.time.run_for(200 * kSecond);
  expect_caught_up();
  EXPECT_EQ(snapshots(), 1u);
  EXPECT_FALSE(logged("a snapshot could not be fetched")) << rig.logs();
}

TEST_F(CatchUpTest, ADamagedSegmentCostsAnotherSnapshot) {
  ASSERT_NO_FATAL_FAILURE(fall_behind());
  rig.member(leader).files->flip_bit(std::string(kWal) + "/" + retained()[3], 20'000, 2);
  expect_caught_up();
  EXPECT_EQ(snapshots(), 2u);
  EXPECT_TRUE(logged("cannot read old log entries")) << rig.logs();
}

TEST_F(CatchUpTest, TheLogGoesWithTheMember) {
  ASSERT_NO_FATAL_FAILURE(fall_behind());
  (void)ask<api::MemberRemoveResponse>(leader, "/etcdserverpb.Cluster/MemberRemove",
                                       api::MemberRemoveRequest{.ID = added});
  ASSERT_EQ(last_code, api::GrpcCode::kOk) << last_text;
  expect_freed(kSecond);
}

TEST_F(CatchUpTest, TheLogGoesWithTheLeadership) {
  ASSERT_NO_FATAL_FAILURE(fall_behind());
  const api::MoveLeaderRequest request{.targetID =
                                           server(leader).replication().member_health->successor().value};
  (void)ask<api::MoveLeaderResponse>(leader, "/etcdserverpb.Maintenance/MoveLeader", request);
  ASSERT_EQ(last_code, api::GrpcCode::kOk) << last_text;
  expect_freed(kSecond);
  expect_caught_up();
}

TEST_F(CatchUpTest, TheLogGoesWhenTheTransferStalls) {
  ASSERT_NO_FATAL_FAILURE(fall_behind());
  rig.time.run_for(305 * kSecond);
  expect_freed(0);
  expect_caught_up();
}

TEST_F(CatchUpTest, TheLogGoesWhenTheMemberStallsAfterItsSnapshot) {
  ASSERT_NO_FATAL_FAILURE(fall_behind());
  // The leader learns of the installation and has read nothing yet.
  rig.member(leader).machine->hold(Lane::kRead);
  rig.member(learner).machine->resume();
  const raft::Progress& progress = server(leader).storage().raft->as_leader()->members.at(MemberId(added));
  ASSERT_TRUE(runs_until([&] { return progress.reading; })) << rig.logs();
  rig.kill(learner);
  rig.member(leader).machine->release(Lane::kRead);
  rig.time.run_for(290 * kSecond);
  EXPECT_FALSE(retained().empty());
  rig.time.run_for(15 * kSecond);
  expect_freed(0);
}

TEST_F(CatchUpTest, TheLogIsLimitedByTheSizeOfTheData) {
  for (size_t i = 0; i < rig.size(); ++i) rig.member(i).options.retained_log_bytes = 0;
  ASSERT_NO_FATAL_FAILURE(pause_learner());
  size_t most = 0;
  for (int i = 0; i < 10; ++i) {
    write(10);
    const api::CompactionRequest compact{.revision = server(leader).state().store().revision()};
    (void)ask<api::CompactionResponse>(leader, "/etcdserverpb.KV/Compact", compact);
    rig.time.run_for(kSecond);
    most = std::max(most, retained().size());
  }
  EXPECT_GT(most * kSegment, 2 * kMiB);
  EXPECT_LT(most * kSegment, 4 * kMiB);
  expect_freed(0);
  EXPECT_TRUE(logged("stopped keeping the log")) << rig.logs();
  expect_caught_up();
}

TEST_F(CatchUpTest, TheLogDoesNotFillTheDisk) {
  ASSERT_NO_FATAL_FAILURE(pause_learner());
  rig.member(leader).files->set_part_quota(kWal, 20 * kSegment);
  for (int i = 0; i < 15; ++i) {
    write(10);
    rig.time.run_for(kSecond);
  }
  EXPECT_FALSE(logged("is full")) << rig.logs();
  EXPECT_TRUE(logged("stopped keeping the log")) << rig.logs();
  expect_caught_up();
}

class CatchUpWithOneVoterTest : public CatchUpTest {
 protected:
  CatchUpWithOneVoterTest() : CatchUpTest(1) {}
};

TEST_F(CatchUpWithOneVoterTest, TheLeaderWaitsForALearnerThatAppliesSlowly) {
  ASSERT_NO_FATAL_FAILURE(pause_learner());
  // To apply this the learner must read its engine.
  wire::Arena memory;
  api::TxnRequest txn;
  api::Compare compare{.target = api::Compare::CompareTarget::kValue, .key = "k1"};
  const std::string value(50'000, 'v');
  compare.set_value(value);
  txn.compare.push_back(memory, compare);
  api::PutRequest change{.key = "k1", .value = "changed"};
  api::RequestOp operation;
  operation.set_request_put(&change);
  txn.success.push_back(memory, operation);
  (void)ask<api::TxnResponse>(leader, "/etcdserverpb.KV/Txn", txn);
  ASSERT_EQ(last_code, api::GrpcCode::kOk) << last_text;
  write(1100);
  rig.member(learner).machine->resume();
  ASSERT_TRUE(runs_until([&] { return snapshots() == 1; })) << rig.logs();
  rig.member(learner).machine->hold(Lane::kRead);
  rig.time.run_for(10 * kSecond);
  EXPECT_GT(server(learner).storage().raft->log().bytes(), 32 * kMiB);
  EXPECT_LT(server(learner).storage().raft->log().bytes(), 45 * kMiB) << "of 52";
  rig.member(learner).machine->release(Lane::kRead);
  expect_caught_up();
  EXPECT_EQ(snapshots(), 1u);
}

// `learner` is a voter here. The store has 12 MB.
class AbsenceTest : public CatchUpTest {
 protected:
  void go_away(bool as_leader) {
    start_all();
    leader = rig.leader();
    write(240);
    rig.time.run_for(6 * kSecond);
    learner = as_leader ? leader : (leader + 1) % 3;
    rig.kill(learner);
    rig.time.run_for(5 * kSecond);
    leader = rig.leader();
    write(60);
    ASSERT_TRUE(runs_until([&] { return retained().size() >= 8; })) << rig.logs();
  }
  void expect_return_with(uint64_t installed) {
    ASSERT_TRUE(rig.start(learner).ok());
    expect_caught_up();
    EXPECT_EQ(snapshots(), installed) << rig.logs();
  }
};

TEST_F(AbsenceTest, AFollowerThatWasAwayForMinutesCatchesUpFromTheLog) {
  ASSERT_NO_FATAL_FAILURE(go_away(false));
  rig.time.run_for(540 * kSecond);
  expect_return_with(0);
}

TEST_F(AbsenceTest, ALeaderThatCrashedCatchesUpFromTheLog) {
  ASSERT_NO_FATAL_FAILURE(go_away(true));
  expect_return_with(0);
}

TEST_F(AbsenceTest, TheLogGoesAfterTenMinutesAndIsNotRetainedAgain) {
  ASSERT_NO_FATAL_FAILURE(go_away(true));
  expect_freed(610 * kSecond);
  write(60);
  EXPECT_TRUE(retained().empty());
  expect_return_with(1);
}

TEST_F(AbsenceTest, TheLogGoesOnceASnapshotIsCheaper) {
  ASSERT_NO_FATAL_FAILURE(go_away(false));
  write(220);
  expect_freed(kSecond);
  expect_return_with(1);
}

TEST_F(AbsenceTest, ASnapshotEndsTheWaitForAPhysicalCompaction) {
  for (size_t i = 0; i < rig.size(); ++i) {
    rig.member(i).options.compaction_batch_limit = 1;
    rig.member(i).options.compaction_sleep_ns = 3600 * kSecond;
    rig.member(i).options.compaction_follows_writes = false;
  }
  start_all();
  leader = rig.leader();
  learner = (leader + 1) % 3;
  write(100);
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(put(leader, "overwritten", "v"));
  const auto call = rig.client().open(rig.member(learner).client_url, "/etcdserverpb.KV/Compact");
  call->send(api::CompactionRequest{.revision = 121, .physical = true});
  call->half_close();
  rig.time.run_for(6 * kSecond);
  ASSERT_EQ(server(learner).state().store().compacted(), 121);
  for (size_t i = 0; i < rig.size(); ++i) {
    rig.net.block(rig.member(i).name, rig.member(learner).name);
    rig.net.block(rig.member(learner).name, rig.member(i).name);
  }
  rig.time.run_for(5 * kSecond);
  for (int i = 0; i < 30 && !logged("stopped keeping the log"); ++i) {
    write(20);
    rig.time.run_for(kSecond / 4);
  }
  ASSERT_FALSE(call->ended) << call->text;
  rig.net.unblock_all();
  ASSERT_TRUE(runs_until([&] { return snapshots() == 1; })) << rig.logs();
  ASSERT_TRUE(runs_until([&] { return call->ended; }));
  EXPECT_EQ(call->code, api::GrpcCode::kUnavailable);
}

TEST_F(AbsenceTest, TheLogDoesNotFillTheDisk) {
  ASSERT_NO_FATAL_FAILURE(go_away(false));
  rig.member(leader).files->set_part_quota(kWal, rig.member(leader).files->used(kWal) + 10 * kSegment);
  for (int i = 0; i < 10; ++i) {
    write(10);
    rig.time.run_for(kSecond);
  }
  EXPECT_FALSE(logged("is full")) << rig.logs();
  expect_return_with(1);
}

}  // namespace
}  // namespace quorate::test
