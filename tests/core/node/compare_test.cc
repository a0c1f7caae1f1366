// Transactions that compare the values of many keys, most of which are not in memory: decided a part at a
// time, and as if all were looked at together.
#include <gtest/gtest.h>

#include "support/cache_misses.h"
#include "support/node_rig.h"

namespace quorate::test {
namespace {

constexpr std::string_view kTxn = "/etcdserverpb.KV/Txn";
using Result = api::Compare::CompareResult;

class Compares : public testing::Test {
 protected:
  static constexpr int kKeys = 700;  // more than are asked for at a time

  void SetUp() override {
    rig_.options.cache_bytes = 64 << 10;
    ASSERT_TRUE(rig_.start().ok());
    for (int i = 0; i < kKeys; ++i) rig_.put(key(i), value(i));
    rig_.executor.advance(20'000'000'000);  // the engine has everything, and the cache little
  }
  void TearDown() override { EXPECT_GT(cache_misses(rig_.node()), 0); }
  static std::string key(int i) { return "k" + std::to_string(1000 + i); }
  static std::string value(int i) { return "value " + std::to_string(i % 7) + std::string(2000, '.'); }

  // Whether all keys of [from, to) have a value that stands so to `operand`. With `writes` the log decides,
  // without it the state of the moment.
  bool holds(int from, int to, Result result, const std::string& operand, bool writes) {
    const std::string begin = key(from), end = key(to);
    api::TxnRequest txn;
    api::Compare compare{
        .result = result, .target = api::Compare::CompareTarget::kValue, .key = begin, .range_end = end};
    compare.set_value(operand);
    txn.compare.push_back(arena_, compare);
    api::RequestOp op;
    if (writes)
      op.set_request_put(arena_.make<api::PutRequest>({.key = "written", .value = "1"}));
    else
      op.set_request_range(arena_.make<api::RangeRequest>({.key = "written"}));
    txn.success.push_back(arena_, op);
    auto call = rig_.call(kTxn, txn);
    for (int i = 0; i < 100 && !call->ended; ++i) rig_.executor.advance(10'000'000);
    EXPECT_TRUE(call->ok()) << call->text;
    return call->ok() && rig_.reply<api::TxnResponse>(*call).succeeded;
  }

  // The second key, asked for either way; it succeeds if every value of all keys is greater than "value".
  api::TxnRequest second_if_all_are_greater() {
    api::Compare compare{.result = Result::kGreater,
                         .target = api::Compare::CompareTarget::kValue,
                         .key = arena_.copy(key(0)),
                         .range_end = arena_.copy(key(kKeys))};
    compare.set_value("value");
    api::RequestOp op;
    op.set_request_range(arena_.make<api::RangeRequest>({.key = arena_.copy(key(1))}));
    api::TxnRequest txn;
    txn.compare.push_back(arena_, compare);
    txn.success.push_back(arena_, op);
    txn.failure.push_back(arena_, op);
    return txn;
  }

  wire::Arena arena_;
  NodeRig rig_{"rocksdb", 1};
};

TEST_F(Compares, LookAtEveryValueOfARange) {
  for (bool writes : {false, true}) {
    SCOPED_TRACE(writes);
    EXPECT_TRUE(holds(0, kKeys, Result::kGreater, "value", writes));
    EXPECT_TRUE(holds(0, kKeys, Result::kNotEqual, value(8), writes) == false) << "some are equal";
    EXPECT_TRUE(holds(0, kKeys, Result::kLess, "value 7", writes));
    EXPECT_FALSE(holds(900, 950, Result::kNotEqual, "", writes)) << "there is no key to compare with";
    EXPECT_TRUE(holds(8, 9, Result::kEqual, value(1), writes));
    // One among all, wherever it is.
    for (int odd : {0, 255, 256, 511, kKeys - 1}) {
      const std::string before = *rig_.get(key(odd));
      rig_.put(key(odd), "odd");
      EXPECT_FALSE(holds(0, kKeys, Result::kGreater, "value", writes)) << odd;
      rig_.put(key(odd), before);
      EXPECT_TRUE(holds(0, kKeys, Result::kGreater, "value", writes)) << odd;
    }
  }
}

// What is written while the values are read changes nothing of the answer: compares and ranges are of the
// revision that it names.
TEST_F(Compares, AreOfOneState) {
  const std::string begin = key(0), end = key(kKeys), second = key(1);
  const api::TxnRequest txn = second_if_all_are_greater();
  int64_t revision = kKeys + 1;
  for (const char* change : {"put", "delete"}) {
    SCOPED_TRACE(change);
    rig_.executor.hold(Lane::kRead);
    auto call = rig_.call(kTxn, txn);
    ASSERT_FALSE(call->ended) << "nothing had to be read";
    if (std::string_view(change) == "put") {
      rig_.put(second, "odd");
    } else {
      api::DeleteRangeRequest gone{.key = begin, .range_end = end};
      ASSERT_TRUE(rig_.call("/etcdserverpb.KV/DeleteRange", gone)->ok());
    }
    rig_.executor.resume(Lane::kRead);
    for (int i = 0; i < 100 && !call->ended; ++i) rig_.executor.advance(10'000'000);
    ASSERT_TRUE(call->ok()) << call->text;
    const auto reply = rig_.reply<api::TxnResponse>(*call);
    EXPECT_EQ(reply.header->revision, revision);
    ASSERT_TRUE(reply.succeeded);
    ASSERT_EQ(reply.responses.size(), 1u);
    ASSERT_EQ(reply.responses[0].response_range->kvs.size(), 1u);
    EXPECT_EQ(reply.responses[0].response_range->kvs[0].value, value(1));
    rig_.put(second, value(1));
    revision += 2;
  }
}

// Few of those that take long are under way at a time, and the others wait; each is of one state.
TEST_F(Compares, ManyAtATimeAreAllAnswered) {
  const std::string second = key(1);
  const api::TxnRequest txn = second_if_all_are_greater();
  std::vector<plugin::Ref<ClientCall>> calls;
  for (int i = 0; i < 50; ++i) calls.push_back(rig_.call(kTxn, txn, false));
  calls[20]->cancel();
  int64_t odd = 0;  // from this revision on the second value is odd
  for (int i = 0; i < 10'000 && !std::all_of(calls.begin(), calls.end(), [](auto& c) { return c->ended; });
       ++i) {
    rig_.executor.advance(100'000);
    if (i == 20) odd = rig_.put(second, "odd");
  }
  for (size_t i = 0; i < calls.size(); ++i) {
    if (i == 20) continue;
    ASSERT_TRUE(calls[i]->ok()) << i << ": " << calls[i]->text;
    const auto reply = rig_.reply<api::TxnResponse>(*calls[i]);
    EXPECT_EQ(reply.succeeded, odd == 0 || reply.header->revision < odd) << i;
    ASSERT_EQ(reply.responses.size(), 1u);
    EXPECT_EQ(reply.responses[0].response_range->kvs[0].value, reply.succeeded ? value(1) : "odd") << i;
  }
}

TEST(Compare, LooksAtWhatItNames) {
  NodeRig rig("memory", 1);
  ASSERT_TRUE(rig.start().ok());
  ASSERT_TRUE(rig.call("/etcdserverpb.Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = 100, .ID = 9})->ok());
  const int64_t created = rig.put("key", "1"), changed = [&] {
    rig.put("key", "2");
    return rig.put("key", "3", 9);
  }();
  using Target = api::Compare::CompareTarget;
  for (int64_t number : {created, changed, int64_t{3}, int64_t{9}}) {
    for (Target target : {Target::kCreate, Target::kMod, Target::kVersion, Target::kLease}) {
      api::Compare compare{.target = target, .key = "key"};
      int64_t is = 0;
      if (target == Target::kCreate) compare.set_create_revision(number), is = created;
      if (target == Target::kMod) compare.set_mod_revision(number), is = changed;
      if (target == Target::kVersion) compare.set_version(number), is = 3;
      if (target == Target::kLease) compare.set_lease(number), is = 9;
      wire::Arena arena;
      api::TxnRequest txn;
      txn.compare.push_back(arena, compare);
      const auto call = rig.call(kTxn, txn);
      ASSERT_TRUE(call->ok()) << call->text;
      EXPECT_EQ(rig.reply<api::TxnResponse>(*call).succeeded, number == is)
          << "target " << static_cast<int>(target) << ", number " << number;
    }
  }
}

}  // namespace
}  // namespace quorate::test
