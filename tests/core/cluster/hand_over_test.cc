// A leader that cannot write its log is of no use to anybody: one of the others leads on.
#include "rig_test.h"
#include "support/log_texts.h"

namespace quorate::test {
namespace {

class HandOverTest : public RigTest {
 protected:
  void SetUp() override {
    start_all();
    if (HasFatalFailure()) return;
    ASSERT_TRUE(put(0, "key", "before"));
    old_leader = rig.leader();
    ASSERT_LT(old_leader, rig.size());
    other = (old_leader + 1) % rig.size();
  }
  bool somebody_else_leads(uint64_t within_ns) {
    return runs_until([&] { return rig.leader() < rig.size() && rig.leader() != old_leader; }, within_ns);
  }

  size_t old_leader = 0;
  size_t other = 0;
};

TEST_F(HandOverTest, ALeaderWhoseLogStallsHandsOver) {
  const uint64_t began = rig.time.now();
  rig.member(old_leader).disk.stalled_until_ns = began + 30 * kSecond;
  // The others can commit without the leader's disk, so it is not noticed by the write that meets it.
  ASSERT_TRUE(put(other, "key", "during")) << last_text;
  ASSERT_FALSE(somebody_else_leads(9 * kSecond / 10)) << "below the election timeout";
  ASSERT_TRUE(somebody_else_leads(kSecond)) << rig.logs();
  EXPECT_NE(rig.logs().find("is stalled; transferring leadership"), std::string::npos);
  EXPECT_NE(rig.logs().find("leadership transfer starting"), std::string::npos);
  ASSERT_TRUE(put(other, "key", "after")) << last_text;
  EXPECT_LT(rig.time.now(), began + 2 * kSecond);

  ASSERT_TRUE(runs_until([&] { return get(old_leader, "key") == "after"; }, 60 * kSecond)) << rig.logs();
}

// As behind a tunnel whose size nobody has told: what is small arrives, heartbeats too.
TEST_F(HandOverTest, ALeaderWhoseLargePacketsAreLostGivesUpTheLead) {
  for (size_t i = 0; i < rig.size(); ++i)
    rig.net.direction(rig.member(old_leader).name, rig.member(i).name).largest_chunk = 1400;
  const std::string large(10'000, 'x');
  EXPECT_FALSE(put(old_leader, "key", large));
  ASSERT_TRUE(somebody_else_leads(15 * kSecond)) << rig.logs();
  EXPECT_NE(rig.logs().find(kLogSteppingDown), std::string::npos);
  ASSERT_TRUE(put(rig.leader(), "other", large)) << last_text;
  rig.time.run_for(60 * kSecond);
  EXPECT_NE(rig.leader(), old_leader) << "it would commit nothing again";
  EXPECT_TRUE(put(rig.leader(), "key", "after")) << last_text;
  EXPECT_EQ(get(old_leader, "key"), "after") << last_text;
}

// Reads go on there, and would not while it looks for another leader in vain.
TEST_F(HandOverTest, ALeaderWhoseLargePacketsAreLostStaysWhereNobodyElseCanBeElected) {
  const size_t third = (other + 1) % rig.size();
  rig.stop(third);
  rig.net.direction(rig.member(old_leader).name, rig.member(other).name).largest_chunk = 1400;
  EXPECT_FALSE(put(old_leader, "key", std::string(10'000, 'x')));
  for (int i = 0; i < 30; ++i) {
    rig.time.run_for(kSecond);
    ASSERT_EQ(get(old_leader, "key"), "before") << last_text;
  }
  EXPECT_EQ(rig.logs().find(kLogSteppingDown), std::string::npos);
}

// What its log has not taken it cannot apply: the leader carries its clients' calls out.
TEST_F(HandOverTest, AFollowerWhoseLogHangsAsksTheLeader) {
  const auto stream = rig.client().open(rig.member(other).client_url, "/etcdserverpb.Lease/LeaseKeepAlive");
  rig.time.run_for(kSecond / 10);
  rig.member(other).disk.stalled_until_ns = rig.time.now() + 30 * kSecond;
  ASSERT_TRUE(put(old_leader, "key", "during")) << last_text;
  rig.time.run_for(2 * kSecond);
  const uint64_t began = rig.time.now();
  EXPECT_EQ(get(other, "key"), "during") << last_text;
  EXPECT_TRUE(put(other, "key", "after")) << last_text;
  EXPECT_EQ(get(other, "key"), "after") << last_text;
  EXPECT_LT(rig.time.now(), began + kSecond);
  EXPECT_EQ(rig.leader(), old_leader);

  rig.time.run_for(40 * kSecond);
  const auto local =
      rig.call(other, "/etcdserverpb.KV/Range", api::RangeRequest{.key = "key", .serializable = true});
  ASSERT_TRUE(local->ok()) << local->text;
  EXPECT_NE(local->messages.at(0).find("after"), std::string::npos);
}

// The first sync that hangs, too, which the loop of a follower without clients would await.
TEST_F(HandOverTest, LeasesAreKeptAliveThroughAFollowerWhoseLogHangs) {
  ASSERT_TRUE(
      rig.call(old_leader, "/etcdserverpb.Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = 5, .ID = 1})
          ->ok());
  const auto stream = rig.client().open(rig.member(other).client_url, "/etcdserverpb.Lease/LeaseKeepAlive");
  rig.time.run_for(kSecond / 10);
  rig.member(other).disk.stalled_until_ns = rig.time.now() + 30 * kSecond;
  ASSERT_TRUE(put(old_leader, "key", "during")) << last_text;
  wire::Arena memory;
  for (size_t i = 0; i < 20; ++i) {
    stream->send(api::LeaseKeepAliveRequest{.ID = 1});
    ASSERT_TRUE(runs_until([&] { return stream->messages.size() > i; }, kSecond)) << i << rig.logs();
    ASSERT_EQ(stream->reply<api::LeaseKeepAliveResponse>(memory, i).TTL, 5);
    rig.time.run_for(kSecond);
  }
}

// It has just found out, and the leader does not know.
TEST_F(HandOverTest, WhoDoesNotTrustItsStateDoesNotTakeTheLead) {
  server(other).storage().raft->rebuild();
  ASSERT_TRUE(
      server(old_leader)
          .replication()
          .cluster->transfer(server(other).storage().raft->id(), rig.time.now() + kSecond, [](bool) {}));
  rig.time.run_for(kSecond / 2);
  EXPECT_EQ(rig.leader(), old_leader);
}

// The log and the engine may have disks of their own.
class FullDiskTest : public HandOverTest, public testing::WithParamInterface<const char*> {
 protected:
  FullDiskTest() {
    for (size_t i = 0; i < rig.size(); ++i) rig.member(i).options.wal_segment_bytes = 1 << 20;
  }
};

TEST_P(FullDiskTest, ALeaderWithoutRoomHandsOver) {
  FaultFiles& files = *rig.member(old_leader).files;
  files.set_part_quota(GetParam(), files.used(GetParam()));
  const std::string value(8 << 10, 'x');
  for (int i = 0; i < 1500 && rig.leader() == old_leader; ++i) (void)put(old_leader, "big", value);
  ASSERT_TRUE(somebody_else_leads(2 * kSecond)) << last_text << "\n" << rig.logs();
  EXPECT_NE(rig.logs().find("disk is full; transferring leadership"), std::string::npos);
  ASSERT_TRUE(put(other, "key", "after")) << last_text;

  files.set_part_quota("", 0);
  ASSERT_TRUE(runs_until([&] { return get(old_leader, "key") == "after"; }, 60 * kSecond)) << rig.logs();
}

INSTANTIATE_TEST_SUITE_P(Disks, FullDiskTest, testing::Values("/wal/", "/log-"),
                         [](const auto& info) { return info.index == 0 ? "Log" : "Engine"; });

}  // namespace
}  // namespace quorate::test
