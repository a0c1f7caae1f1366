// The progress notifications that a compaction sends.
#include <gtest/gtest.h>

#include "core/watch/watch_client.h"

namespace quorate::test::early_progress {
namespace {

class EarlyProgress : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(rig_.start().ok());
    client_.emplace(rig_);
  }
  int64_t watch(const Create& create) {
    client_->create(create);
    return client_->take().watch_id;
  }
  void compact(int64_t revision) {
    const auto call = rig_.call("/etcdserverpb.KV/Compact", api::CompactionRequest{.revision = revision});
    ASSERT_TRUE(call->ok()) << call->text;
    rig_.executor.advance(100'000'000);
  }

  NodeRig rig_{"memory", 1};
  std::optional<WatchClient> client_;
};

TEST_F(EarlyProgress, LetsAQuietWatchResumeAfterARestart) {
  const int64_t id = watch({.key = "a", .progress_notify = true});
  watch({.key = "quiet"});
  watch({.key = "quiet", .start_revision = 100, .progress_notify = true});
  rig_.put("a", "1");
  rig_.put("b", "1");
  rig_.put("b", "2");
  const int64_t current = rig_.put("b", "3");
  compact(current - 1);
  EXPECT_EQ(client_->take().events.size(), 1u);
  const api::WatchResponse progress = client_->take();
  EXPECT_EQ(progress.watch_id, id);
  EXPECT_EQ(progress.header->revision, current);
  EXPECT_FALSE(client_->has_response()) << "one has not asked, and one begins later";

  ASSERT_TRUE(rig_.stop().ok());
  ASSERT_TRUE(rig_.start().ok());
  client_.emplace(rig_);
  watch({.key = "a", .start_revision = current + 1, .progress_notify = true});
  rig_.put("a", "2");
  rig_.executor.advance(100'000'000);
  EXPECT_EQ(client_->take().events.size(), 1u);
  EXPECT_FALSE(client_->has_response());
}

TEST_F(EarlyProgress, FollowsTheEventsOfTheSameRound) {
  watch({.key = "a", .progress_notify = true});
  const int64_t before = rig_.put("b", "1");
  rig_.call("/etcdserverpb.KV/Put", api::PutRequest{.key = "a"}, false);
  rig_.call("/etcdserverpb.KV/Put", api::PutRequest{.key = "b"}, false);
  compact(before);
  EXPECT_EQ(client_->take().events.size(), 1u);
  EXPECT_EQ(client_->take().header->revision, before + 2);
}

TEST_F(EarlyProgress, DoesNotRepeatTheRevisionOfTheLastEvent) {
  watch({.key = "a", .progress_notify = true});
  compact(rig_.put("a", "1"));
  EXPECT_EQ(client_->take().events.size(), 1u);
  EXPECT_FALSE(client_->has_response());
}

// The parameter: the replay reads the store, and not the recent events.
class ProgressAfterReplay : public EarlyProgress, public testing::WithParamInterface<bool> {
 protected:
  void replay(int64_t from) {
    if (GetParam()) {
      ASSERT_TRUE(rig_.stop().ok());
      ASSERT_TRUE(rig_.start().ok());
      client_.emplace(rig_);
    }
    watch({.key = "a", .start_revision = from, .progress_notify = true});
    rig_.executor.advance(100'000'000);
    ASSERT_EQ(client_->take().events.size(), 1u);
  }
};

TEST_P(ProgressAfterReplay, IsSentIfOtherKeysWereWrittenAfterTheEvent) {
  const int64_t first = rig_.put("a", "1");
  rig_.put("b", "1");
  const int64_t current = rig_.put("b", "2");
  replay(first);
  compact(current);
  ASSERT_TRUE(client_->has_response());
  EXPECT_EQ(client_->take().header->revision, current);
}

TEST_P(ProgressAfterReplay, DoesNotRepeatTheRevisionOfTheEvent) {
  const int64_t first = rig_.put("b", "1"), current = rig_.put("a", "1");
  replay(first);
  compact(current);
  EXPECT_FALSE(client_->has_response());
}

INSTANTIATE_TEST_SUITE_P(Sources, ProgressAfterReplay, testing::Bool());

TEST_F(EarlyProgress, ReachesEveryWatchOfALargeStream) {
  constexpr size_t kWatches = 30'000;
  for (size_t i = 0; i < kWatches; ++i) watch({.key = "a", .progress_notify = true});
  client_->call().stop_reading();
  compact(rig_.put("b", "1"));
  EXPECT_EQ(client_->call().messages.size(), kWatches);
}

TEST_F(EarlyProgress, IsNotSentToAWatchThatLags) {
  watch({.key = "a", .progress_notify = true});
  client_->call().stop_reading(1 << 20);
  const int64_t first = rig_.put("a", "1");
  rig_.executor.advance(100'000'000);
  ASSERT_EQ(client_->take().events.size(), 1u);
  rig_.put("a", "2");
  compact(first);
  EXPECT_FALSE(client_->has_response());
  client_->read_on();
  rig_.executor.advance(100'000'000);
  EXPECT_EQ(client_->take().events.size(), 1u);
}

TEST_F(EarlyProgress, IsNotSentToAWatchThatReplays) {
  rig_.options.cache_bytes = 0;
  const int64_t first = rig_.put("a", "1");
  for (int i = 0; i < 50; ++i) rig_.put("a", std::string(100'000, 'v'));
  ASSERT_TRUE(rig_.stop().ok());
  ASSERT_TRUE(rig_.start().ok());
  client_.emplace(rig_);
  rig_.executor.hold(Lane::kRead);
  watch({.key = "a", .start_revision = first, .progress_notify = true});
  compact(first);
  EXPECT_FALSE(client_->has_response());
  rig_.executor.resume(Lane::kRead);
  rig_.executor.advance(100'000'000);
  EXPECT_EQ(client_->take().events[0].kv->mod_revision, first);
}

TEST_F(EarlyProgress, DoesNotPileUpForAClientThatDoesNotRead) {
  watch({.key = "a", .progress_notify = true});
  client_->call().stop_reading(1 << 20);
  compact(rig_.put("b", "1"));
  EXPECT_FALSE(client_->has_response());
}

}  // namespace
}  // namespace quorate::test::early_progress
