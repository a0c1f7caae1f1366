// The records of the audit log.
#include "api/ids.h"
#include "support/auth/auth_rig.h"

namespace quorate::test {
namespace {

TEST_F(AuthTest, TheAuditLogHasKeysAndDecisionsButNoValues) {
  start_secured();
  const std::string user = user_with_role("user");
  FakeAuth& backend = *rig.member(0).auth;
  backend.keeps_records = true;
  EXPECT_EQ(put(root, "a\"\n"), "");
  EXPECT_EQ(get(user, "a", "b"), kDenied);
  ASSERT_EQ(backend.records.size(), 2u);
  EXPECT_TRUE(backend.records[0].starts_with(R"({"user":"root","auth":"token","remote":")"))
      << backend.records[0];
  EXPECT_TRUE(backend.records[0].ends_with(
      R"("method":"/etcdserverpb.KV/Put","allowed":true,"keys":[{"key":"a\"\n","access":"write"}]})"))
      << backend.records[0];
  EXPECT_TRUE(backend.records[1].ends_with(R"("allowed":false,"error":"etcdserver: permission denied",)"
                                           R"("keys":[{"key":"a","range-end":"b","access":"read"}]})"))
      << backend.records[1];
  grant("user", Type::kReadWrite, "a");
  EXPECT_TRUE(backend.records.back().ends_with(R"("target-role":"user","keys":[{"key":"a","access":"read"},)"
                                               R"({"key":"a","access":"write"}]})"))
      << backend.records.back();
}

class Audit : public AuthTest {
 protected:
  void SetUp() override {
    start_secured();
    member = rig.leader();
    for (size_t i = 0; i < 3; ++i) rig.member(i).auth->keeps_records = true;
  }
  std::vector<std::string>& records() { return rig.member(member).auth->records; }
  // The first record of the call.
  template <typename Request>
  std::string record_of(Id method, const Request& request) {
    records().clear();
    (void)as(root, method, request);
    return records().empty() ? "" : records().front();
  }
};

TEST_F(Audit, NamesMembersAlarmsRevisionsAndLocks) {
  std::string_view url = "http://new:2380";
  EXPECT_PRED2(has, record_of(Id::kClusterMemberAdd, api::MemberAddRequest{.peerURLs = {&url, 1}}),
               R"("peer-urls":["http://new:2380"],"learner":false})");
  EXPECT_PRED2(has, record_of(Id::kClusterMemberRemove, api::MemberRemoveRequest{.ID = 0xab}),
               R"("target-member":"ab")");
  EXPECT_PRED2(has, record_of(Id::kMaintenanceMoveLeader, api::MoveLeaderRequest{.targetID = 0xcd}),
               R"("target-member":"cd")");
  EXPECT_PRED2(has, record_of(Id::kKVCompact, api::CompactionRequest{.revision = 7}), R"("revision":7)");
  EXPECT_PRED2(has, record_of(Id::kLock, api::LockRequest{.name = "job"}), R"("name":"job")");
  EXPECT_PRED2(has, records().back(), R"("remote":"virtual","origin":"internal")");
  EXPECT_PRED2(has, record_of(Id::kMaintenanceAlarm, api::AlarmRequest()), R"("action":"GET")");
  const api::AlarmRequest raise{api::AlarmRequest::AlarmAction::kActivate, 0xef, api::AlarmType::kNoSpace};
  EXPECT_PRED2(has, record_of(Id::kMaintenanceAlarm, raise),
               R"("action":"ACTIVATE","alarm":"NOSPACE","target-member":"ef")");
}

TEST_F(Audit, LeavesOutOnlyAllowedReadsOnRequest) {
  const std::string user = user_with_role("user");
  rig.member(member).auth->keeps_reads = false;
  const api::RangeRequest range{.key = "k"};
  const api::PutRequest write{.key = "k"};
  api::RequestOp reads, writes;
  reads.set_request_range(&range);
  writes.set_request_put(&write);
  EXPECT_EQ(record_of(Id::kKVRange, range), "");
  EXPECT_EQ(record_of(Id::kKVTxn, api::TxnRequest{.success = {&reads, 1}}), "");
  EXPECT_EQ(record_of(Id::kLeaseKeepAlive, api::LeaseKeepAliveRequest{.ID = 1}), "");
  EXPECT_EQ(record_of(Id::kMaintenanceStatus, api::StatusRequest()), "");
  EXPECT_EQ(record_of(Id::kMaintenanceAlarm, api::AlarmRequest()), "");
  EXPECT_EQ(watch(root, "k"), "");
  EXPECT_TRUE(records().empty());

  EXPECT_EQ(get(user, "k"), kDenied);
  (void)login("user");
  EXPECT_EQ(records().size(), 2u);
  EXPECT_NE(record_of(Id::kKVTxn, api::TxnRequest{.success = {&reads, 1}, .failure = {&writes, 1}}), "");
  EXPECT_NE(record_of(Id::kMaintenanceAlarm, api::AlarmRequest{api::AlarmRequest::AlarmAction::kDeactivate}),
            "");
  EXPECT_NE(record_of(Id::kMaintenanceSnapshot, api::SnapshotRequest()), "");
  EXPECT_NE(record_of(Id::kAuthUserList, api::AuthUserListRequest()), "");
  EXPECT_NE(record_of(Id::kLeaseGrant, api::LeaseGrantRequest{.TTL = 60}), "");
  EXPECT_NE(record_of(Id::kLock, api::LockRequest{.name = "job"}), "");
}

TEST_F(Audit, TellsAllKeysApart) {
  EXPECT_PRED2(has, record_of(Id::kKVPut, api::PutRequest{.key = "\xfe"}), R"("key-base64":"/g==")");
  EXPECT_PRED2(has, record_of(Id::kKVPut, api::PutRequest{.key = "\xff"}), R"("key-base64":"/w==")");
  EXPECT_PRED2(has, record_of(Id::kKVPut, api::PutRequest{.key = std::string(5000, 'k')}),
               R"("key-size":5000)");
}

TEST_F(Audit, NamesEveryKeyThatARevokeDeletes) {
  lease_with_key(1, "k999");
  for (int i = 100; i < 300; ++i) ASSERT_EQ(put(root, "k" + std::to_string(i), 1), "");
  EXPECT_PRED2(has, record_of(Id::kLeaseRevoke, api::LeaseRevokeRequest{.ID = 1}),
               R"("part":"1/2","leases":["1"],"keys":[{"key":"k100","access":"write","deletes":true})");
  ASSERT_EQ(records().size(), 2u);
  EXPECT_PRED2(has, records()[1], R"({"key":"k999","access":"write","deletes":true}]})");
}

TEST_F(Audit, TellsAnExternalUserFromTheClustersOwn) {
  rig.member(member).auth->passwords["eve:pw"] = {.name = "root", .groups = {"readers"}};
  ASSERT_EQ(try_login("eve", "pw"), "");
  EXPECT_PRED2(has, records().back(), R"({"user":"root","auth":"password","groups":["readers"],)");
}

TEST_F(Audit, AProxiedCallNamesItsClientAndTheMemberThatItCalled) {
  const size_t leader = member, full = a_follower();
  fill_disk(full);
  const std::string source =
      R"("remote":"virtual","via":")" + api::to_hex(replica(full).state().membership.self);
  member = full;
  const std::string token = login("root");
  EXPECT_PRED2(has, rig.member(leader).auth->records.back(), source);
  records().clear();
  ASSERT_EQ(put(token, "a"), "");
  EXPECT_PRED2(has, rig.member(leader).auth->records.back(), source);
  ASSERT_EQ(records().size(), 1u);
  EXPECT_PRED2(has, records()[0], R"({"user":"root","auth":"token","remote":"virtual","method")");
  EXPECT_PRED2(has, records()[0], R"("allowed":true)");
}

TEST_F(Audit, AWriteThatALaterCheckDeniesGetsASecondRecord) {
  const std::string user = user_with_role("user");
  grant("user", Type::kWrite, "a");
  const size_t follower = a_follower();
  delay(follower);
  revoke("user", "a");
  member = follower;
  ASSERT_EQ(put(user, "a"), kDenied);
  ASSERT_EQ(records().size(), 2u);
  EXPECT_PRED2(has, records()[1],
               R"("allowed":false,"error":"etcdserver: permission denied","keys":[{"key":"a")");
}

}  // namespace
}  // namespace quorate::test
