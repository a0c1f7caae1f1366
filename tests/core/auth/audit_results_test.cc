// The second record of a write, which has its result.
#include <map>

#include "support/auth/auth_rig.h"
#include "support/process.h"

namespace quorate::test {
namespace {

constexpr uint64_t kSliceKeys = 3;

class AuditResults : public AuthTest {
 protected:
  void SetUp() override {
    for (size_t i = 0; i < 3; ++i) rig.member(i).options.apply_slice_keys = kSliceKeys;
    start_secured();
    member = rig.leader();
    for (size_t i = 0; i < 3; ++i)
      rig.member(i).auth->keeps_records = rig.member(i).auth->keeps_results = true;
  }
  // Those of all members since the last call.
  std::vector<std::string> take_results() {
    std::vector<std::string> results;
    for (size_t i = 0; i < 3; ++i) {
      for (const std::string& record : std::exchange(rig.member(i).auth->records, {})) {
        if (has(record, R"("result":)")) results.push_back(record);
      }
    }
    return results;
  }
  template <typename Request>
  std::string result_of(Id method, const Request& request) {
    (void)take_results();
    (void)as(root, method, request);
    const std::vector<std::string> results = take_results();
    EXPECT_LE(results.size(), 1u);
    return results.empty() ? "" : results[0].substr(results[0].find(R"("result":)"));
  }
  int64_t revision() { return replica(rig.leader()).state().store().revision(); }

  // Creates the key unless it exists.
  api::TxnRequest create(std::string_view key) {
    compare_ = {.target = api::Compare::CompareTarget::kCreate, .key = key};
    compare_.set_create_revision(0);
    put_ = {.key = key, .value = "secret value"};
    op_.set_request_put(&put_);
    return {.compare = {&compare_, 1}, .success = {&op_, 1}};
  }

  std::pair<Id, plugin::Buffer> draw_write(Dice& dice) {
    using wire::encode_to_buffer;
    const std::string key = "k/" + std::to_string(dice.below(6));
    const auto lease = static_cast<int64_t>(1 + dice.below(3));
    switch (dice.below(8)) {
      case 0:
        return {Id::kKVPut, encode_to_buffer(api::PutRequest{.key = key})};
      case 1:
        return {Id::kKVPut, encode_to_buffer(api::PutRequest{.key = key, .lease = lease})};
      case 2:
        return {Id::kKVDeleteRange,
                encode_to_buffer(api::DeleteRangeRequest{.key = key, .range_end = "k/4"})};
      case 3:
        return {Id::kLeaseGrant, encode_to_buffer(api::LeaseGrantRequest{.TTL = 36'000, .ID = lease})};
      case 4:
        return {Id::kLeaseRevoke, encode_to_buffer(api::LeaseRevokeRequest{.ID = lease})};
      case 5:
        return {Id::kLock, encode_to_buffer(api::LockRequest{.name = "lock", .lease = lease})};
      default:
        return {Id::kKVTxn, encode_to_buffer(create(key))};
    }
  }

  void expect_one_record_for_each_revision_after(int64_t first) {
    rig.time.run_for(3 * kSecond);
    std::map<int64_t, int> found, expected;
    for (const std::string& record : take_results()) {
      constexpr std::string_view kField = R"("mod-revision":)";
      if (has(record, kField)) ++found[std::stoll(record.substr(record.find(kField) + kField.size()))];
      EXPECT_PRED2(has, record, R"("remote":"virtual")");
    }
    for (int64_t made = first + 1; made <= revision(); ++made) expected[made] = 1;
    EXPECT_EQ(found, expected);
  }

 private:
  api::Compare compare_;
  api::PutRequest put_;
  api::RequestOp op_;
};

TEST_F(AuditResults, TellTheWinnerOfACompareAndSwapFromTheLoser) {
  const std::string keys = R"("keys":[{"key":"k","access":"read"},{"key":"k","access":"write"}]})";
  EXPECT_EQ(result_of(Id::kKVTxn, create("k")), R"("result":"ok","succeeded":true,"mod-revision":2,)" + keys);
  EXPECT_EQ(result_of(Id::kKVTxn, create("k")), R"("result":"ok","succeeded":false,)" + keys);
}

TEST_F(AuditResults, NameARevisionOnlyIfKeysChanged) {
  EXPECT_EQ(result_of(Id::kKVDeleteRange, api::DeleteRangeRequest{.key = "absent"}),
            R"("result":"ok","keys":[{"key":"absent","access":"write","deletes":true}]})");
  EXPECT_EQ(result_of(Id::kLeaseGrant, api::LeaseGrantRequest{.TTL = 60, .ID = 10}),
            R"("result":"ok","granted-lease":"a","leases":["a"],"ttl":60})");
  ASSERT_EQ(put(root, "k", 10), "");
  EXPECT_EQ(result_of(Id::kLeaseRevoke, api::LeaseRevokeRequest{.ID = 10}),
            R"("result":"ok","mod-revision":3,"leases":["a"]})");
  EXPECT_EQ(result_of(Id::kAuthUserAdd, api::AuthUserAddRequest{.name = "ann", .password = "secret"}),
            R"("result":"ok","target-user":"ann"})");
  EXPECT_EQ(result_of(Id::kKVRange, api::RangeRequest{.key = "k"}), "");
}

TEST_F(AuditResults, SayWhyAWriteFailedBeforeOrAfterItWasProposed) {
  EXPECT_PRED2(has, result_of(Id::kKVPut, api::PutRequest{.key = "k", .lease = 9}),
               R"("result":"failed","error":"etcdserver: requested lease not found","leases")");
  EXPECT_PRED2(has, result_of(Id::kKVPut, api::PutRequest()),
               R"("result":"failed","error":"etcdserver: key is not provided")");
}

TEST_F(AuditResults, AWriteThatTimesOutIsUnknown) {
  const size_t leader = member;
  member = a_follower();
  ASSERT_EQ(get(root, "k"), "");  // The follower knows the token.
  rig.net.block(rig.member(leader).name, rig.member(member).name);
  (void)take_results();
  EXPECT_PRED2(has, put(root, "k"), "timed out");
  rig.time.run_for(3 * kSecond);
  const std::vector<std::string> results = take_results();
  ASSERT_EQ(results.size(), 1u);
  EXPECT_PRED2(has, results[0], R"("result":"unknown")");
  EXPECT_EQ(revision(), 2) << "it has taken effect";
}

TEST_F(AuditResults, AreOffByDefault) {
  rig.member(member).auth->keeps_results = false;
  EXPECT_EQ(result_of(Id::kKVPut, api::PutRequest{.key = "k"}), "");
}

TEST_F(AuditResults, ALargeWriteHasOneRecordAlsoIfItIsAppliedInSlices) {
  lease_with_key(1, "k");
  const int64_t first = revision();
  (void)take_results();
  for (int64_t i = 0; i < 30; ++i)
    ASSERT_EQ(put(root, std::to_string(i % 2) + "/" + std::to_string(i), i % 2), "");
  ASSERT_EQ(as(root, Id::kKVDeleteRange, api::DeleteRangeRequest{.key = "0/", .range_end = "00"}), "");
  ASSERT_EQ(as(root, Id::kLeaseRevoke, api::LeaseRevokeRequest{.ID = 1}), "");
  expect_one_record_for_each_revision_after(first);
}

TEST_F(AuditResults, EachRevisionHasOneRecordAtAnyMemberAlsoIfClientsHangUp) {
  const uint64_t seed = std::stoull(env_or("QUORATE_SEED", "1"));
  SCOPED_TRACE("QUORATE_SEED=" + std::to_string(seed));
  Dice dice(seed);
  fill_disk(a_follower());  // It proxies its writes.
  const int64_t first = revision();
  (void)take_results();
  int abandoned = 0;
  for (int i = 0; i < 400; ++i) {
    member = dice.below(3);
    const auto [method, request] = draw_write(dice);
    const CallRef call = open(root, method);
    call->write(request);
    call->half_close();
    if (wait([&] { return call->ended; }, uint64_t{20'000} << dice.below(12))) continue;
    call->cancel();
    ++abandoned;
  }
  expect_one_record_for_each_revision_after(first);
  EXPECT_GT(abandoned, 50);
  EXPECT_GT(revision(), first + 50);
}

}  // namespace
}  // namespace quorate::test
