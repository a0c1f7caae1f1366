// A stream whose client sends no more lasts as long as its watches.
#include <gtest/gtest.h>

#include "core/watch/watch_client.h"

namespace quorate::test::half_close {
namespace {

class HalfClose : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(rig_.start().ok());
    client_.emplace(rig_);
  }
  void half_close() {
    client_->call().reader->on_half_close();
    settle();
  }
  void settle() { rig_.executor.advance(100'000'000); }

  NodeRig rig_{"memory", 1};
  std::optional<WatchClient> client_;
};

TEST_F(HalfClose, EndsAStreamThatNeverHadAWatch) {
  half_close();
  EXPECT_TRUE(client_->call().ok());
}

TEST_F(HalfClose, EndsAStreamAfterTheResponseToItsLastCancellation) {
  client_->create({.key = "a"});
  client_->cancel(client_->take().watch_id);
  settle();
  ASSERT_FALSE(client_->call().ended);
  half_close();
  EXPECT_TRUE(client_->take().canceled);
  EXPECT_TRUE(client_->call().ok());
}

TEST_F(HalfClose, EndsAStreamWhoseWatchIsCompactedLater) {
  const int64_t first = rig_.put("a", "1"), last = rig_.put("a", "2");
  ASSERT_TRUE(rig_.call("/etcdserverpb.KV/Compact", api::CompactionRequest{.revision = last})->ok());
  client_->create({.key = "a", .start_revision = first});
  half_close();
  EXPECT_TRUE(client_->take().created);
  EXPECT_EQ(client_->take().compact_revision, last);
  EXPECT_TRUE(client_->call().ok());
}

TEST_F(HalfClose, KeepsAStreamThatHasAnotherWatch) {
  const int64_t first = rig_.put("a", "1"), last = rig_.put("a", "2");
  ASSERT_TRUE(rig_.call("/etcdserverpb.KV/Compact", api::CompactionRequest{.revision = last})->ok());
  client_->create({.key = "b", .watch_id = -5});
  client_->create({.key = "a", .start_revision = first});
  half_close();
  for (int i = 0; i < 3; ++i) client_->take();
  rig_.put("b", "1");
  settle();
  EXPECT_EQ(client_->take().events.size(), 1u);
  EXPECT_FALSE(client_->call().ended);
}

}  // namespace
}  // namespace quorate::test::half_close
