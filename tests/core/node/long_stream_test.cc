// A RangeStream of 16 MB whose client pauses, or whose connection runs out of memory.
#include <gtest/gtest.h>

#include "server/server.h"
#include "support/cache_misses.h"
#include "support/fake_connection.h"
#include "support/node_rig.h"

namespace quorate::test::long_stream {
namespace {

constexpr uint64_t kSecond = 1'000'000'000;
constexpr int64_t kBudget = 24 << 20;
constexpr int kKeys = 1000;

class LongStream : public testing::Test {
 protected:
  void SetUp() override {
    rig_.options.cache_bytes = 64 << 10;
    ASSERT_TRUE(rig_.start().ok());
    for (int i = 0; i < kKeys; ++i) rig_.put(key(i), std::string(i % 250 == 249 ? 600'000 : 14'000, 'v'));
    rig_.executor.advance(60 * kSecond);
    connection_->set_budget(kBudget);
    call_ = rig_.open("/etcdserverpb.KV/RangeStream", {}, 0, connection_.get());
    call_->stop_reading();
    call_->ask(api::RangeRequest{.key = "k", .range_end = "l"});
    rig_.executor.run_until_idle();
  }
  void TearDown() override { EXPECT_GT(cache_misses(rig_.node()), 0); }
  static std::string key(int i) { return "k" + std::to_string(1000 + i); }
  void read_some() {
    call_->read_on();
    call_->stop_reading();
    rig_.executor.run_until_idle();
  }
  uint64_t kept_bytes() {
    return static_cast<server::Server&>(rig_.node()).context().limits().kept_records->used();
  }
  void read_until_it_reads_ahead() {
    while (!call_->ended && (kept_bytes() == 0 || call_->long_left != 0)) read_some();
    ASSERT_FALSE(call_->ended);
  }
  void expect_every_key_once() {
    ASSERT_TRUE(call_->ok()) << call_->text;
    int next = 0;
    for (const std::string& bytes : call_->messages) {
      wire::Arena arena;
      api::RangeStreamResponse response;
      ASSERT_EQ(wire::decode(&response, bytes, arena), wire::DecodeError::kNone);
      for (const api::KeyValue& kv : response.range_response->kvs) ASSERT_EQ(kv.key, key(next++));
      EXPECT_EQ(response.range_response->count, next == kKeys ? kKeys : 0);
    }
    EXPECT_EQ(next, kKeys);
  }

  plugin::Ref<FakeConnection> connection_ = plugin::make<FakeConnection>();
  NodeRig rig_{"memory", 7};
  plugin::Ref<ClientCall> call_;
};

TEST_F(LongStream, ReadsAheadOnlyForAClientThatReads) {
  EXPECT_LT(call_->queued, 256U << 10);
  EXPECT_EQ(kept_bytes(), 0U);
  ASSERT_NO_FATAL_FAILURE(read_until_it_reads_ahead());
  rig_.executor.hold(Lane::kRead);
  const size_t before = call_->messages.size();
  read_some();
  EXPECT_GT(call_->messages.size(), before);
  rig_.executor.resume(Lane::kRead);
  while (!call_->ended) read_some();
  expect_every_key_once();
  EXPECT_LT(call_->messages.size(), 120U) << "chunks of 64 KiB would be 250";
}

TEST_F(LongStream, HoldsNothingDuringAPause) {
  ASSERT_NO_FATAL_FAILURE(read_until_it_reads_ahead());
  const api::CompactionRequest compact{.revision = rig_.put(key(kKeys - 1), "new"), .physical = true};
  const auto compaction = rig_.call("/etcdserverpb.KV/Compact", compact);
  rig_.executor.advance(2 * kSecond);
  EXPECT_EQ(kept_bytes(), 0U);
  EXPECT_TRUE(compaction->ok());
  read_some();
  EXPECT_EQ(call_->text, "etcdserver: mvcc: required revision has been compacted");
}

TEST_F(LongStream, LosesNoChunkThatHadToWait) {
  for (int i = 1; i < 2000 && !call_->ended; ++i) {
    const int64_t taken = i % 45 == 0 || i < 4 ? kBudget : 0;
    connection_->charge(taken);
    read_some();
    connection_->charge(-taken);
    rig_.executor.advance(i % 7 == 0 ? 2 * kSecond : kSecond / 10);
  }
  expect_every_key_once();
}

}  // namespace
}  // namespace quorate::test::long_stream
