// When one response has several revisions.
#include <gtest/gtest.h>

#include "core/watch/watch_client.h"
#include "support/cache_misses.h"

namespace quorate::test::revisions {
namespace {

class Revisions : public testing::Test {
 protected:
  void SetUp() override {
    rig_.options.cache_bytes = 0;
    ASSERT_TRUE(rig_.start().ok());
    client_.emplace(rig_);
  }
  void watch(Create create) {
    create.key = "k";
    create.range_end = "l";
    client_->create(create);
    ASSERT_TRUE(client_->take().created);
  }
  void put_together(int count, size_t bytes = 1) {
    for (int i = 0; i <= count; ++i) {
      const std::string key = i < count ? "k" + std::to_string(i) : "unrelated", value(bytes, 'v');
      rig_.call("/etcdserverpb.KV/Put", api::PutRequest{.key = key, .value = value}, i == count);
    }
  }
  size_t responses() {
    rig_.executor.advance(1'000'000'000);
    size_t count = 0;
    for (; client_->has_response(); ++count) {
      const api::WatchResponse response = client_->take();
      EXPECT_FALSE(response.fragment);
      EXPECT_TRUE(response.events.size() > 1 ||
                  response.header->revision == response.events[0].kv->mod_revision);
    }
    return count;
  }

  NodeRig rig_{"memory", 1};
  std::optional<WatchClient> client_;
};

TEST_F(Revisions, ComeSinglyWhileTheClientKeepsUp) {
  watch({});
  watch({.fragment = true});
  put_together(300);
  EXPECT_EQ(responses(), 600u);
}

TEST_F(Revisions, ComeSinglyWhilePreviousValuesAreRead) {
  put_together(300);
  rig_.executor.advance(20'000'000'000);
  watch({.prev_kv = true});
  put_together(300);
  EXPECT_EQ(responses(), 300u);
  EXPECT_GT(cache_misses(rig_.node()), 0);
}

TEST_F(Revisions, AreJoinedOnlyUntilAReplayEnds) {
  watch({.start_revision = 1});
  EXPECT_EQ(responses(), 0u);
  put_together(10);
  EXPECT_EQ(responses(), 10u);
  watch({.start_revision = 2});
  EXPECT_EQ(responses(), 1u);
  put_together(10);
  EXPECT_EQ(responses(), 20u);
}

TEST_F(Revisions, AreJoinedIfManyHaveWaitedForAFullStream) {
  watch({});
  for (const int waiting : {128, 129}) {
    client_->call().stop_reading();
    put_together(1, 600'000);
    EXPECT_EQ(responses(), 1u);
    put_together(waiting);
    client_->read_on();
    EXPECT_EQ(responses(), waiting == 128 ? 128u : 1u);
  }
  put_together(300);
  EXPECT_EQ(responses(), 300u);
}

}  // namespace
}  // namespace quorate::test::revisions
