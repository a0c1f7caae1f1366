// LogAppender on a disk that hangs, fills up or fails.
#include "fixture.h"

namespace quorate::server {
namespace {

using LogAppenderTest = ComponentTest;

TEST_F(LogAppenderTest, RaftIsNotifiedOnlyAfterTheSync) {
  follow();
  executor.hold(Lane::kWal);
  replicate(put_entry("a"));
  EXPECT_LT(raft.durable_index(), last());
  EXPECT_FALSE(appender.is_idle());
  executor.resume(Lane::kWal);
  drain();
  EXPECT_EQ(raft.durable_index(), last());
  EXPECT_TRUE(appender.is_idle());
}

TEST_F(LogAppenderTest, AppendsAreRepeatedUntilThereIsSpace) {
  follow();
  files->set_quota(files->used());
  for (int i = 0; i < 40; ++i) replicate(put_entry(std::string(30'000, 'k')));
  executor.advance(kSec);
  EXPECT_TRUE(appender.is_full());
  EXPECT_LT(raft.durable_index(), last());
  files->set_quota(UINT64_MAX);
  executor.advance(5 * kSec);
  EXPECT_FALSE(appender.is_full());
  EXPECT_EQ(raft.durable_index(), last());
  EXPECT_TRUE(results.empty());
}

TEST_F(LogAppenderTest, AFailedSyncIsFatal) {
  follow();
  files->fail({.op = test::FileOp::kSync, .path_part = "wal"});
  replicate(put_entry("a"));
  ASSERT_EQ(results.size(), 1u);
  EXPECT_TRUE(results[0].starts_with("the write-ahead log failed"));
  EXPECT_LT(raft.durable_index(), last());
}

TEST_F(LogAppenderTest, NothingIsReleasedUntilASnapshotsBaseIsDurable) {
  follow();
  replicate(put_entry("a"));
  const Index released = data->storage.wal->released();
  ASSERT_TRUE(raft.install_snapshot({Index(50), raft.term(), raft.config()}));
  appender.expect_base({Index(50), raft.term(), data->state.base_members(), "next"});
  appender.on_engine_synced(Index(50));
  EXPECT_EQ(data->storage.wal->released(), released);
  drain();
  EXPECT_EQ(results, Results{"base"});
  appender.on_engine_synced(Index(50));
  EXPECT_EQ(data->storage.wal->released(), Index(50));
}

}  // namespace
}  // namespace quorate::server
