// What a write or a large transaction waits for before it runs, and what it holds meanwhile.
#include <gtest/gtest.h>

#include "server/server.h"
#include "support/fake_connection.h"
#include "support/node_rig.h"

namespace quorate::test::admission {
namespace {

using CallRef = plugin::Ref<ClientCall>;

constexpr std::string_view kPut = "/etcdserverpb.KV/Put", kTxn = "/etcdserverpb.KV/Txn";
constexpr uint64_t kSecond = 1'000'000'000;
constexpr int64_t kConnectionBudget = 24 << 20;
constexpr size_t kLargeValue = 100'000;

class Admission : public testing::Test {
 protected:
  void start() {
    ASSERT_TRUE(rig.start().ok());
    rig.put("large", std::string(kLargeValue, 'v'));
    rig.put("small", "v");
    connection->set_budget(kConnectionBudget);
  }
  uint64_t last_index() {
    return static_cast<server::Server&>(rig.node()).context().admin().last_index().value;
  }

  // A transaction of `ranges` reads of the key, and perhaps a put.
  api::TxnRequest txn(int ranges, std::string_view key, const api::PutRequest* put = nullptr) {
    api::TxnRequest request;
    api::RequestOp op;
    op.set_request_range(arena.make<api::RangeRequest>({.key = key}));
    for (int i = 0; i < ranges; ++i) request.success.push_back(arena, op);
    op.set_request_put(put);
    if (put != nullptr) request.success.push_back(arena, op);
    return request;
  }
  CallRef call_on_connection(const api::TxnRequest& request) {
    CallRef call = rig.open(kTxn, {}, 0, connection.get());
    call->ask(request);
    return call;
  }

  const plugin::Ref<FakeConnection> connection = plugin::make<FakeConnection>();
  NodeRig rig{"memory", 1};
  wire::Arena arena;
  const api::PutRequest rewrite{.key = "large", .ignore_value = true};
  const api::PutRequest small_put{.key = "other"};
};

TEST_F(Admission, ARewriteHoldsItsPermitUntilItsOutcomeAlthoughItsClientHasLeft) {
  start();
  // After a slow sync the log is written by a worker thread, which the test can hold.
  rig.files->set_hook([this](FileOp op, const std::string&) {
    if (op == FileOp::kSync) rig.executor.clock().set(rig.executor.now() + 30'000'000);
  });
  rig.put("slow", "sync");
  rig.executor.hold(Lane::kWal);
  const uint64_t before = last_index();
  const CallRef first = rig.call(kPut, rewrite, false), second = rig.call(kPut, rewrite);
  ASSERT_FALSE(first->ended);
  first->cancel();
  rig.executor.run_until_idle();
  EXPECT_EQ(last_index(), before + 1);
  rig.executor.resume(Lane::kWal);
  rig.executor.run_until_idle();
  EXPECT_TRUE(second->ok()) << second->text;
  EXPECT_EQ(last_index(), before + 2);
}

TEST_F(Admission, ThePlanOfAResponseIsChargedUntilItsCallEnds) {
  start();
  const CallRef call = call_on_connection(txn(20, "large"));
  call->stop_reading();
  rig.executor.run_until_idle();
  ASSERT_FALSE(call->ended);
  EXPECT_NE(connection->account().usage().planned, 0u);
  call->cancel();
  EXPECT_EQ(connection->account().usage().planned, 0u);
}

TEST_F(Admission, LargeReadsWaitForMemoryWithoutALimitOrAPermit) {
  start();
  connection->charge(kConnectionBudget);
  std::vector<CallRef> reads(20);
  for (CallRef& read : reads) read = call_on_connection(txn(20, "small"));
  rig.executor.advance(100 * kSecond);
  EXPECT_TRUE(rig.call(kTxn, txn(20, "small"))->ok()) << "another client's";
  for (const CallRef& read : reads) EXPECT_FALSE(read->ended) << read->text;
  connection->charge(-kConnectionBudget);
  rig.executor.advance(kSecond);
  for (const CallRef& read : reads) EXPECT_TRUE(read->ok()) << read->text;
}

TEST_F(Admission, LargeWritesWaitForMemoryForSixSecondsWithoutAPermit) {
  start();
  connection->charge(kConnectionBudget);
  std::vector<CallRef> writes(200);
  for (CallRef& write : writes) write = call_on_connection(txn(20, "small", &small_put));
  rig.executor.advance(5 * kSecond);
  EXPECT_TRUE(rig.call(kTxn, txn(20, "small", &small_put))->ok()) << "another client's";
  EXPECT_FALSE(writes.back()->ended) << writes.back()->text;
  rig.executor.advance(kSecond);
  for (const CallRef& write : writes) ASSERT_EQ(write->text, "etcdserver: request timed out");

  const CallRef patient = call_on_connection(txn(20, "small", &small_put));
  rig.executor.advance(kSecond);
  connection->charge(-kConnectionBudget);
  rig.executor.advance(kSecond);
  EXPECT_TRUE(patient->ok()) << patient->text;
}

TEST_F(Admission, ASmallReadDoesNotQueueBehindLongOnes) {
  rig.options.apply_slice_keys = 10;
  start();
  for (int i = 0; i < 300; ++i) rig.put("many/" + std::to_string(i), "v");
  api::Compare all_exist{
      .result = api::Compare::CompareResult::kGreater, .key = "many/", .range_end = "many0"};
  std::vector<CallRef> long_reads(20);
  for (CallRef& read : long_reads) read = rig.call(kTxn, api::TxnRequest{.compare = {&all_exist, 1}}, false);
  for (int i = 0; i < 5; ++i) rig.executor.step();
  const CallRef small = rig.call(kTxn, txn(1, "small"), false);
  while (!small->ended) ASSERT_TRUE(rig.executor.step());
  for (const CallRef& read : long_reads) EXPECT_FALSE(read->ended);
  rig.executor.run_until_idle();
  for (const CallRef& read : long_reads) EXPECT_TRUE(read->ok()) << read->text;
}

TEST_F(Admission, TheStorageQuotaIsCheckedOnceAndNotForDeletes) {
  rig.options.quota_bytes = kLargeValue * 3 / 2;
  start();
  const uint64_t before = last_index();
  const CallRef first = rig.call(kPut, rewrite, false), second = rig.call(kPut, rewrite);
  EXPECT_TRUE(first->ok()) << first->text;
  EXPECT_EQ(second->text, "etcdserver: mvcc: database space exceeded");
  EXPECT_EQ(last_index(), before + 3) << "the second was admitted, and is refused by the alarm before it";

  EXPECT_EQ(rig.call(kPut, small_put)->text, "etcdserver: mvcc: database space exceeded");
  const api::DeleteRangeRequest remove{.key = "small"};
  api::RequestOp op;
  op.set_request_delete_range(&remove);
  EXPECT_TRUE(rig.call(kTxn, api::TxnRequest{.success = {&op, 1}})->ok());
  EXPECT_TRUE(rig.call("/etcdserverpb.KV/DeleteRange", remove)->ok());
}

TEST_F(Admission, PipelinedRewritesStopAtTheStorageQuota) {
  rig.options.quota_bytes = 10 * kLargeValue;
  start();
  std::vector<CallRef> calls;
  calls.reserve(100);
  for (int i = 0; i < 100; ++i) calls.push_back(rig.call(kPut, rewrite, false));
  rig.executor.run_until_idle();
  EXPECT_LE(std::ranges::count_if(calls, [](const CallRef& call) { return call->ok(); }), 11);
  EXPECT_EQ(calls.back()->text, "etcdserver: mvcc: database space exceeded");
}

TEST_F(Admission, ALargeTransactionThatRewritesDoesNotAlsoWaitForMemory) {
  start();
  const uint64_t before = last_index();
  connection->charge(kConnectionBudget);
  const CallRef call = call_on_connection(txn(20, "small", &rewrite));
  rig.executor.run_until_idle();
  EXPECT_EQ(last_index(), before + 1);
  call->cancel();  // its response waits for memory, and so keeps the call alive
}

}  // namespace
}  // namespace quorate::test::admission
