// A new member before its first snapshot: it has no keys, and does not know that authentication is enabled.
#include "support/auth/auth_rig.h"

namespace quorate::test {
namespace {

class Joining : public AuthTest {
 protected:
  static constexpr int kCount = 100;

  void join(bool is_learner) {
    for (int i = 0; i < kCount; ++i) {
      const std::string key = "k" + std::to_string(i), value(60'000, 'v');
      ASSERT_EQ(as(root, Id::kKVPut, api::PutRequest{.key = key, .value = value}), "");
    }
    start_member(is_learner, 64 << 10);
    member = 3;
    rig.time.run_for(6 * kSecond);
    ASSERT_TRUE(rig.member(member).serving);
  }
  bool has_data() { return static_cast<bool>(replica(3).state().store().applied()); }
  void expect_alive() {
    std::string error = "no response";
    rig.member(3).node->monitor().probe(telemetry::Probe::kSerializableRead,
                                        [&](const std::string& text) { error = text; });
    EXPECT_EQ(error, "");
    EXPECT_EQ(send("", Id::kMaintenanceStatus, {}), "");
  }
  void expect_count() {
    ASSERT_EQ(as("", Id::kKVRange, count_), "");
    EXPECT_EQ(last->reply<api::RangeResponse>(arena).count, kCount);
  }

  const api::RangeRequest count_{.key = "k", .range_end = "l", .serializable = true, .count_only = true};
  const std::string no_data_ = "has not received its cluster's data";
};

TEST_F(Joining, AVoterProxiesOrRefusesReadsOfItsState) {
  start();
  join(false);
  expect_count();
  ASSERT_EQ(as("", Id::kKVRangeStream, count_), "");
  EXPECT_EQ(last->reply<api::RangeStreamResponse>(arena).range_response->count, kCount);
  for (const Id method : {Id::kMaintenanceHash, Id::kMaintenanceHashKV, Id::kInspectUsage})
    EXPECT_PRED2(has, send("", method, {}), no_data_);
  expect_alive();
  EXPECT_FALSE(has_data());
}

TEST_F(Joining, ALearnerRefusesReadsUntilItHasTheData) {
  start();
  join(true);
  for (int i = 0; i < 2; ++i) EXPECT_PRED2(has, as("", Id::kKVRange, count_), no_data_);
  expect_alive();
  ASSERT_TRUE(rig.run_until_ready(200 * kSecond));
  expect_count();
}

TEST_F(Joining, WithoutALeaderNothingIsRead) {
  start();
  join(false);
  for (size_t i = 0; i < 3; ++i) rig.kill(i);
  rig.time.run_for(20 * kSecond);
  for (const Id method : {Id::kKVRange, Id::kKVRangeStream}) EXPECT_NE(as("", method, count_), "");
  for (const Id method : {Id::kLeaseLeases, Id::kMaintenanceSnapshot}) EXPECT_NE(send("", method, {}), "");
  EXPECT_NE(watch("", "k"), "");
  expect_alive();
}

TEST_F(Joining, StreamsOfAUserOutlastAChangeOfLeader) {
  start_secured();
  const std::string stranger = user_with_role("stranger");
  join(false);
  std::vector<CallRef> allowed, denied;
  const auto stream = [&](const std::string& token) {
    CallRef call = open(token, Id::kKVRangeStream);
    call->send(api::RangeRequest{.key = "k", .range_end = "l", .keys_only = true});
    call->half_close();
    return call;
  };
  for (int round = 0; round < 4; ++round) {
    member = rig.leader();
    const size_t next = a_follower();
    const CallRef move = open(root, Id::kMaintenanceMoveLeader);
    move->send(api::MoveLeaderRequest{.targetID = replica(next).state().membership.self});
    move->half_close();
    member = 3;
    for (int i = 0; i < 30; ++i) {
      allowed.push_back(stream(root));
      denied.push_back(stream(stranger));
      rig.time.run_for(100'000);
    }
    rig.time.run_for(3 * kSecond);
    ASSERT_EQ(rig.leader(), next);
  }
  ASSERT_FALSE(has_data());
  for (const CallRef& call : allowed) ASSERT_TRUE(call->ok()) << call->ended << call->text;
  for (const CallRef& call : denied)
    ASSERT_TRUE(call->text == kDenied && call->messages.empty()) << call->text;
}

}  // namespace
}  // namespace quorate::test
