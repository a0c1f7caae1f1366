// Quotas of prefixes in a cluster on virtual time.
#include <random>

#include "mvcc/usage/prefix_set.h"
#include "support/auth/auth_rig.h"

namespace quorate::test {
namespace {

class PrefixQuotaTest : public AuthTest {
 protected:
  void SetUp() override {
    start_secured();
    member = a_follower();
  }
  void limit(PrefixQuota quota) {
    quota.prefix = "/t/";
    for (size_t i = 0; i < rig.size(); ++i) rig.member(i).node->set_limits({.quotas = {quota}});
  }
  std::string write(std::string_view key) {
    return as(root, Id::kKVPut, api::PutRequest{.key = key, .value = value});
  }
  bool is_refused(const std::string& error) {
    return last->code == api::GrpcCode::kResourceExhausted && has(error, "prefix \"/t/\"") &&
           has(error, "--limits-file");
  }
  // Returns how many succeed.
  template <typename Send>
  int together(int count, Id method, Send send) {
    std::vector<CallRef> calls(count);
    for (int n = 0; n < count; ++n) {
      calls[n] = open(root, method);
      send(*calls[n], "/t/" + std::to_string(n));
      calls[n]->half_close();
    }
    EXPECT_TRUE(
        wait([&] { return std::ranges::all_of(calls, [](const CallRef& call) { return call->ended; }); }));
    return static_cast<int>(std::ranges::count_if(calls, [](const CallRef& call) { return call->ok(); }));
  }

  const std::string value = std::string(1000, 'v');
};

TEST_F(PrefixQuotaTest, AFullPrefixRefusesOnlyItsOwnNewKeys) {
  lease_with_key(1, "/t/leased", 5);
  limit({.keys = 2});
  EXPECT_EQ(write("/t/a"), "");
  EXPECT_TRUE(is_refused(write("/t/b"))) << last->text;
  for (const char* key : {"/t/a", "/t", "/t0", "/u/b"}) EXPECT_EQ(write(key), "") << key;
  EXPECT_EQ(as(root, Id::kLeaseKeepAlive, api::LeaseKeepAliveRequest{.ID = 1}), "");
  EXPECT_EQ(as(root, Id::kKVDeleteRange, api::DeleteRangeRequest{.key = "/t/a"}), "");
  EXPECT_EQ(write("/t/b"), "");
  EXPECT_TRUE(is_refused(write("/t/c")));
  rig.time.run_for(7 * kSecond);
  EXPECT_EQ(write("/t/c"), "") << "the lease has expired";
}

TEST_F(PrefixQuotaTest, OverwritesGetAQuarterMoreAndThenNeedACompaction) {
  limit({.size = 20'000});
  int written = 0;
  const api::PutRequest touch{.key = "/t/a", .ignore_value = true};
  ASSERT_EQ(write("/t/a"), "");
  while (++written < 100 && as(root, Id::kKVPut, touch).empty()) {
    if (written == 20) {
      EXPECT_TRUE(is_refused(write("/t/new")));
    }
  }
  EXPECT_EQ(written, 25);
  EXPECT_TRUE(has(last->text, "history holds most of its size; compact")) << last->text;
  ASSERT_EQ(
      as(root, Id::kKVCompact, api::CompactionRequest{replica(member).state().store().revision(), true}), "");
  EXPECT_EQ(write("/t/new"), "");
}

TEST_F(PrefixQuotaTest, ATransactionIsRefusedWholeIfAnyBranchWouldBe) {
  limit({.keys = 0});
  const api::PutRequest inside{.key = "/t/a"}, outside{.key = "other"};
  api::RequestOp ops[3];
  ops[0].set_request_put(&inside);
  const api::TxnRequest nested{.failure = {ops, 1}};
  ops[1].set_request_put(&outside);
  ops[2].set_request_txn(&nested);
  const int64_t revision = replica(member).state().store().revision();
  EXPECT_TRUE(is_refused(as(root, Id::kKVTxn, api::TxnRequest{.success = {ops + 1, 2}})));
  EXPECT_EQ(replica(member).state().store().revision(), revision);
}

TEST_F(PrefixQuotaTest, AFullPrefixRefusesNewLocksAndReleasesOldOnes) {
  lease_with_key(1, "one");
  limit({.keys = 1});
  ASSERT_EQ(as(root, Id::kLock, api::LockRequest{.name = "/t/a", .lease = 1}), "");
  EXPECT_TRUE(is_refused(as(root, Id::kLock, api::LockRequest{.name = "/t/b", .lease = 1}))) << last->text;
  EXPECT_TRUE(is_refused(as(root, Id::kElectionCampaign, api::CampaignRequest{.name = "/t/c", .lease = 1})));
  EXPECT_EQ(as(root, Id::kLockUnlock, api::UnlockRequest{.key = "/t/a/1"}), "");
  EXPECT_EQ(as(root, Id::kLock, api::LockRequest{.name = "/t/b", .lease = 1}), "");
}

TEST_F(PrefixQuotaTest, ConcurrentWritesStopAtTheLimit) {
  const auto send = [&](RemoteCall& call, const std::string& key) {
    call.send(api::PutRequest{.key = key, .value = value});
  };
  limit({.keys = 10});
  EXPECT_EQ(together(100, Id::kKVPut, send), 10);
  ASSERT_EQ(as(root, Id::kKVDeleteRange, api::DeleteRangeRequest{.key = "/t/", .range_end = "/t0"}), "");
  limit({.size = 31'000});
  EXPECT_EQ(together(100, Id::kKVPut, send), 20);
}

TEST_F(PrefixQuotaTest, WritesInFlightThatAddNothingCauseNoRefusal) {
  limit({.keys = 10});
  const auto send = [&](RemoteCall& call, const std::string& key) {
    const api::PutRequest untaken{.key = key};
    api::RequestOp op;
    op.set_request_put(&untaken);
    call.send(api::TxnRequest{.failure = {&op, 1}});
  };
  EXPECT_EQ(together(100, Id::kKVTxn, send), 100);
}

TEST_F(PrefixQuotaTest, TheLeaderDecidesForAMemberThatProxies) {
  limit({.keys = 1});
  ASSERT_EQ(write("/t/a"), "");
  const size_t full = member;
  fill_disk(full);
  member = full;
  EXPECT_TRUE(is_refused(write("/t/b"))) << last->text;
  ASSERT_EQ(as(root, Id::kKVDeleteRange, api::DeleteRangeRequest{.key = "/t/a"}), "");
  EXPECT_EQ(write("/t/b"), "");
}

TEST_F(PrefixQuotaTest, ACallerWithoutPermissionLearnsNothingOfIt) {
  limit({.keys = 0});
  EXPECT_EQ(put(user_with_role("eve"), "/t/a"), "etcdserver: permission denied");
}

TEST_F(PrefixQuotaTest, OneThatIsNotEnforcedOnlyReports) {
  limit({.keys = 1, .enforce = false});
  EXPECT_EQ(write("/t/a"), "");
  EXPECT_FALSE(has(rig.logs(), "used up its quota"));
  EXPECT_EQ(write("/t/b"), "");
  EXPECT_TRUE(has(rig.logs(), "used up its quota"));
}

TEST(PrefixSet, FindsWhatALinearSearchFinds) {
  std::mt19937 random(1);
  const auto draw = [&] {
    std::string text(1 + random() % 7, 0);
    for (char& c : text) c = "\0a\x80\xff"[random() % 4];
    return text;
  };
  for (size_t size = 1; size < 200; ++size) {
    std::vector<std::string> prefixes;
    for (size_t n = 0; n < size; ++n) {
      const std::string next = draw();
      const auto overlaps = [&](const std::string& p) { return p.starts_with(next) || next.starts_with(p); };
      if (std::ranges::none_of(prefixes, overlaps)) prefixes.push_back(next);
    }
    std::ranges::sort(prefixes);
    const mvcc::PrefixSet set(prefixes);
    for (int n = 0; n < 200; ++n) {
      const std::string key = draw();
      const auto at =
          std::ranges::find_if(prefixes, [&](const std::string& p) { return key.starts_with(p); });
      ASSERT_EQ(set.find(key), at == prefixes.end() ? mvcc::PrefixSet::kNone : at - prefixes.begin());
    }
  }
}

}  // namespace
}  // namespace quorate::test
