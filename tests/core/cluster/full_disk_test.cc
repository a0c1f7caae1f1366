// Members whose disks are full, beside others that have room.
#include <algorithm>

#include "rig_test.h"

namespace quorate::test {
namespace {

constexpr char kEngine[] = "/log-", kLog[] = "/wal/";  // parts of their files' paths

class NoRoomTest : public RigTest {
 protected:
  NoRoomTest() {
    for (size_t i = 0; i < rig.size(); ++i) rig.member(i).options.wal_segment_bytes = 1 << 20;
  }
  void SetUp() override {
    start_all();
    if (HasFatalFailure()) return;
    ASSERT_TRUE(put(0, "key", "before"));
    leader = rig.leader();
    ASSERT_LT(leader, rig.size());
    low = (leader + 1) % rig.size();
    high = (leader + 2) % rig.size();
    if (id(high) < id(low)) std::swap(low, high);
  }
  MemberId id(size_t i) { return server(i).storage().raft->id(); }
  bool is_full(size_t i) { return server(i).replication().member_health->is_out_of_space(); }

  // Takes the room from their disks, and writes until they have noticed.
  void fill(const std::vector<size_t>& members, const char* part) {
    for (size_t i : members) {
      FaultFiles& files = *rig.member(i).files;
      files.set_part_quota(part, files.used(part));
    }
    const std::string value(8 << 10, 'x');
    const auto full = [&] {
      return std::all_of(members.begin(), members.end(), [&](size_t i) { return is_full(i); });
    };
    // What meets the full disk of a log waits for room: not here.
    for (int i = 0; i < 1500 && !full(); ++i) {
      auto call = rig.client().call(rig.member(high).client_url, "/etcdserverpb.KV/Put",
                                    api::PutRequest{.key = "big", .value = value}, kSecond);
      (void)runs_until([&] { return call->ended || full(); });
      rig.time.run_for(kSecond / 1000);
    }
    ASSERT_TRUE(full()) << rig.logs();
  }
  std::vector<std::string> errors(size_t i) {
    auto status = ask<api::StatusResponse>(i, "/etcdserverpb.Maintenance/Status", api::StatusRequest());
    return {status.errors.begin(), status.errors.end()};
  }

  size_t leader = 0;
  size_t low = 0, high = 0;  // the others, by their ids
};

TEST_F(NoRoomTest, TheLeadGoesToWhoHasRoomAndStaysThere) {
  fill({leader, low}, kEngine);
  ASSERT_TRUE(runs_until([&] { return rig.leader() == high; }, 5 * kSecond)) << rig.logs();
  for (int i = 0; i < 80; ++i) {
    ASSERT_TRUE(put(high, "key", std::to_string(i))) << i << ": " << last_text << "\n" << rig.logs();
    ASSERT_EQ(rig.leader(), high) << rig.logs();
    rig.time.run_for(kSecond / 2);
  }
}

// The leader may not have heard yet that it is full.
TEST_F(NoRoomTest, AFullMemberDoesNotTakeTheLead) {
  fill({low}, kEngine);
  ASSERT_TRUE(server(leader).storage().raft->transfer_leadership(id(low)));
  server(leader).replication().scheduler->schedule();
  EXPECT_FALSE(runs_until([&] { return rig.leader() != leader; }, 2 * kSecond)) << rig.logs();
  EXPECT_TRUE(put(high, "key", "after")) << last_text;
}

TEST_F(NoRoomTest, AFollowerWithoutRoomHandsWritesOver) {
  EXPECT_TRUE(errors(low).empty());
  fill({low}, kEngine);
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(put(low, "key", std::to_string(i))) << last_text;
  EXPECT_EQ(get(low, "key"), "9");
  ASSERT_EQ(errors(low).size(), 1u);
  EXPECT_NE(errors(low)[0].find("no space"), std::string::npos) << errors(low)[0];
  EXPECT_TRUE(errors(leader).empty());
}

// It would not learn what became of them, since nothing is applied that its own log does not hold: the leader
// carries its clients' calls out.
TEST_F(NoRoomTest, AFollowerWhoseLogHasNoRoomAsksTheLeader) {
  fill({low}, kLog);
  const uint64_t began = rig.time.now();
  EXPECT_TRUE(put(low, "key", "after")) << last_text;
  EXPECT_EQ(get(low, "key"), "after") << last_text;
  EXPECT_EQ(get(high, "key"), "after") << last_text;
  auto grant = rig.call(low, "/etcdserverpb.Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = 100, .ID = 7});
  EXPECT_TRUE(grant->ok()) << grant->text;
  auto lock = rig.call(low, "/v3lockpb.Lock/Lock", api::LockRequest{.name = "m", .lease = 7});
  EXPECT_TRUE(lock->ok()) << lock->text;
  auto wrong = rig.call(low, "/etcdserverpb.KV/Put", api::PutRequest{.key = "k", .lease = 99});
  EXPECT_EQ(wrong->text, "etcdserver: requested lease not found");
  auto large =
      rig.call(low, "/etcdserverpb.KV/Range", api::RangeRequest{.key = "a", .range_end = "z", .revision = 2});
  EXPECT_TRUE(large->ok()) << large->text;
  EXPECT_LT(rig.time.now(), began + kSecond);
  ASSERT_EQ(errors(low).size(), 1u);
  EXPECT_NE(errors(low)[0].find("log is full"), std::string::npos) << errors(low)[0];
}

TEST_F(NoRoomTest, TheLeadersOwnLimitsDoNotApplyToAProxiedRequest) {
  for (size_t i = 0; i < rig.size(); ++i) {
    ASSERT_TRUE(rig.stop(i));
    rig.member(i).options.max_request_bytes = i == low ? 1 << 20 : 16 << 10;
    rig.member(i).options.max_txn_ops = i == low ? 128 : 2;
  }
  start_all();
  if (rig.leader() == low) {
    ASSERT_TRUE(server(low).storage().raft->transfer_leadership(id(leader)));
    server(low).replication().scheduler->schedule();
    ASSERT_TRUE(runs_until([&] { return rig.leader() == leader; }));
  }
  ASSERT_TRUE(put(low, "key", "connected")) << last_text;
  fill({low}, kLog);
  EXPECT_TRUE(put(low, "key", std::string(700'000, 'v'))) << last_text;
  EXPECT_FALSE(put(low, "key", std::string(1 << 20, 'v')));
  EXPECT_EQ(last_text, "etcdserver: request is too large");
  wire::Arena ops;
  api::TxnRequest txn;
  const api::DeleteRangeRequest remove{.key = "none"};
  api::RequestOp op;
  op.set_request_delete_range(&remove);
  for (int i = 0; i < 10; ++i) txn.success.push_back(ops, op);
  const auto call = rig.call(low, "/etcdserverpb.KV/Txn", txn);
  EXPECT_TRUE(call->ok()) << call->text;
  EXPECT_FALSE(rig.call(rig.leader(), "/etcdserverpb.KV/Txn", txn)->ok());
}

// As on btrfs, where a write into the log's preallocated space fails as well.
TEST_F(NoRoomTest, FullCopyOnWriteDisksRefuseWritesServeReadsAndRecover) {
  for (size_t i = 0; i < rig.size(); ++i)
    rig.member(i).files->fail({.op = FileOp::kWrite, .repeated = true, .code = plugin::Code::kNoSpace});
  EXPECT_FALSE(put(leader, "other", "undecided"));
  EXPECT_FALSE(put(leader, "key", "refused"));
  EXPECT_EQ(last_text, "etcdserver: mvcc: database space exceeded");
  for (size_t i = 0; i < rig.size(); ++i) {
    EXPECT_EQ(get(i, "key"), "before") << last_text;
    EXPECT_EQ(rig.member(i).fatal, "");
  }
  for (size_t i = 0; i < rig.size(); ++i) rig.member(i).files->clear_faults();
  rig.time.run_for(5 * kSecond);
  for (size_t i = 0; i < rig.size(); ++i) EXPECT_TRUE(put(i, "key", "after")) << last_text << rig.logs();
}

TEST_F(NoRoomTest, AFollowerWithoutFileDescriptorsCatchesUpLater) {
  for (FileOp op : {FileOp::kOpen, FileOp::kList, FileOp::kSyncDir})
    rig.member(low).files->fail({.op = op, .repeated = true, .code = plugin::Code::kBusy});
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(put(leader, "big", std::string(50'000, 'x'))) << last_text;
  ASSERT_TRUE(put(leader, "key", "after"));
  rig.time.run_for(10 * kSecond);
  EXPECT_EQ(get(low, "key", true), "before");
  EXPECT_EQ(get(low, "key"), "after") << "the leader answers for it: " << last_text;
  rig.member(low).files->clear_faults();
  rig.time.run_for(10 * kSecond);
  EXPECT_EQ(get(low, "key", true), "after") << rig.logs();
  EXPECT_EQ(rig.member(low).fatal, "");
}

TEST_F(NoRoomTest, ALargeResponseIsProxiedWhole) {
  for (int i = 0; i < 30; ++i) ASSERT_TRUE(put(high, "large" + std::to_string(i), std::string(50'000, 'v')));
  fill({low}, kLog);
  const api::RangeRequest all{.key = "large", .range_end = "largf"};
  EXPECT_EQ(ask<api::RangeResponse>(low, "/etcdserverpb.KV/Range", all).kvs.size(), 30u) << last_text;
}

TEST_F(NoRoomTest, WhereNobodyHasRoomOneLeadsOn) {
  fill({leader, low, high}, kEngine);
  rig.time.run_for(5 * kSecond);
  const size_t leads = rig.leader();
  ASSERT_LT(leads, rig.size()) << rig.logs();
  const Term term = server(leads).storage().raft->term();
  for (int i = 0; i < 80; ++i) {
    ASSERT_EQ(get(i % rig.size(), "key"), "before") << last_text << "\n" << rig.logs();
    ASSERT_EQ(server(leads).storage().raft->term(), term) << rig.logs();
    rig.time.run_for(kSecond / 2);
  }
  EXPECT_FALSE(put(leads, "key", "after"));
  EXPECT_EQ(last_code, api::GrpcCode::kResourceExhausted) << last_text;
  // Reads need a leader, with or without room. It does not take what was queued before there was one either.
  rig.kill(leads);
  const size_t left = (leads + 1) % rig.size();
  EXPECT_FALSE(put(left, "key", "after"));
  ASSERT_TRUE(runs_until([&] { return rig.leader() < rig.size(); }, 5 * kSecond)) << rig.logs();
  EXPECT_EQ(get(left, "key"), "before") << last_text;
}

// The one that has room could commit nothing, not even what it needs to begin.
TEST_F(NoRoomTest, ALeaderStaysWhereTheOthersCannotWriteEither) {
  fill({low}, kLog);
  fill({leader}, kLog);
  // Before its engine's next sync makes room in the log.
  for (int i = 0; i < 8; ++i) {
    ASSERT_EQ(get(leader, "key"), "before") << last_text << "\n" << rig.logs();
    ASSERT_EQ(rig.leader(), leader) << rig.logs();
    rig.time.run_for(kSecond / 2);
  }
}

// It has room for it, and the way is long.
TEST_F(NoRoomTest, TheLeaderIsAskedWhileASnapshotIsOnItsWay) {
  for (int i = 0; i < 150; ++i) ASSERT_TRUE(put(high, "big" + std::to_string(i), std::string(50'000, 'v')));
  const size_t fresh = add(false, leader);
  rig.net.direction(rig.member(leader).name, rig.member(fresh).name).bytes_per_second = 1'000'000;
  ASSERT_TRUE(rig.start(fresh).ok());
  ASSERT_TRUE(runs_until([&] { return rig.member(fresh).joined(); })) << rig.logs();
  rig.time.run_for(kSecond);
  for (int i = 0; i < 3; ++i) {
    ASSERT_LT(server(fresh).state().store().applied(), server(leader).state().store().applied())
        << "too late";
    ASSERT_TRUE(put(fresh, "key", std::to_string(i))) << last_text << rig.logs();
    ASSERT_EQ(get(fresh, "key"), std::to_string(i)) << last_text;
  }
  ASSERT_LT(server(fresh).state().store().applied(), server(leader).state().store().applied())
      << "nothing was asked";
}

// One that comes new, or was away for long.
class NoRoomForASnapshotTest : public NoRoomTest {
 protected:
  void SetUp() override {
    NoRoomTest::SetUp();
    if (HasFatalFailure()) return;
    // More than is asked for ahead.
    for (int i = 0; i < 150; ++i) ASSERT_TRUE(put(high, "big" + std::to_string(i), std::string(50'000, 'v')));
    fresh = add(false, leader);
    leave_room();
    ASSERT_TRUE(rig.start(fresh).ok());
    ASSERT_TRUE(runs_until([&] {
      return rig.member(fresh).joined() && server(fresh).replication().member_health->lacks_snapshot_space();
    })) << rig.logs();
  }
  // For some of it. What failed before and was deleted still counts, since no directory was synced.
  void leave_room() {
    FaultFiles& files = *rig.member(fresh).files;
    files.set_part_quota(kEngine, files.used(kEngine) + 500'000);
  }
  bool arrives_within(int seconds) {
    for (int i = 0; i < 10 * seconds && !is_there(); ++i) {
      leave_room();
      rig.time.run_for(kSecond / 10);
    }
    return is_there();
  }
  bool is_there() {
    return server(fresh).state().store().applied() == server(leader).state().store().applied();
  }

  size_t fresh = 0;
};

TEST_F(NoRoomForASnapshotTest, ItIsSaidAndTheLeaderIsAsked) {
  for (int i = 0; i < 60; ++i) {
    ASSERT_EQ(errors(fresh).size(), 1u) << rig.logs();
    EXPECT_NE(errors(fresh)[0].find("no room for the snapshot"), std::string::npos) << errors(fresh)[0];
    const uint64_t began = rig.time.now();
    ASSERT_TRUE(put(fresh, "key", std::to_string(i))) << last_text << "\n" << rig.logs();
    ASSERT_EQ(get(fresh, "key"), std::to_string(i)) << last_text << "\n" << rig.logs();
    ASSERT_LT(rig.time.now(), began + kSecond);
    rig.time.run_for(kSecond);
  }
  rig.member(fresh).files->set_part_quota("", 0);
  ASSERT_TRUE(runs_until([&] { return is_there(); }, 60 * kSecond)) << rig.logs();
  EXPECT_TRUE(errors(fresh).empty());
  EXPECT_EQ(get(fresh, "key"), "59") << last_text;
}

// Watches are not passed on, and what this member has is old. Client libraries go to the next one.
TEST_F(NoRoomForASnapshotTest, WatchesAreSentToOtherMembers) {
  auto refused = rig.client().open(rig.member(fresh).client_url, "/etcdserverpb.Watch/Watch");
  EXPECT_TRUE(runs_until([&] { return refused->ended; }, kSecond));
  EXPECT_EQ(refused->code, api::GrpcCode::kUnavailable) << refused->text;
  rig.member(fresh).files->set_part_quota("", 0);
  ASSERT_TRUE(runs_until([&] { return is_there(); }, 60 * kSecond)) << rig.logs();
  auto served = rig.client().open(rig.member(fresh).client_url, "/etcdserverpb.Watch/Watch");
  rig.time.run_for(kSecond);
  EXPECT_FALSE(served->ended) << served->text;
}

TEST_F(NoRoomForASnapshotTest, ItGoesOnWhenThereIsLessToFetch) {
  EXPECT_FALSE(arrives_within(30));
  auto deleted = ask<api::DeleteRangeResponse>(high, "/etcdserverpb.KV/DeleteRange",
                                               api::DeleteRangeRequest{.key = "big", .range_end = "bih"});
  ASSERT_EQ(deleted.deleted, 150) << last_text;
  (void)ask<api::CompactionResponse>(
      high, "/etcdserverpb.KV/Compact",
      api::CompactionRequest{.revision = deleted.header->revision, .physical = true});
  ASSERT_EQ(last_code, api::GrpcCode::kOk) << last_text;
  ASSERT_TRUE(arrives_within(60)) << rig.logs();
  EXPECT_TRUE(errors(fresh).empty());
  EXPECT_EQ(get(fresh, "key"), "before") << last_text;
}

TEST_F(NoRoomTest, AlarmsAreToldByAnyMember) {
  fill({low}, kEngine);
  const api::AlarmRequest raise{.action = api::AlarmRequest::AlarmAction::kActivate,
                                .memberID = id(high).value,
                                .alarm = api::AlarmType::kNoSpace};
  (void)ask<api::AlarmResponse>(high, "/etcdserverpb.Maintenance/Alarm", raise);
  ASSERT_EQ(last_code, api::GrpcCode::kOk) << last_text;
  auto list = ask<api::AlarmResponse>(low, "/etcdserverpb.Maintenance/Alarm", api::AlarmRequest());
  ASSERT_EQ(list.alarms.size(), 1u) << last_text;
  EXPECT_EQ(list.alarms[0].memberID, id(high).value);
}

}  // namespace
}  // namespace quorate::test
