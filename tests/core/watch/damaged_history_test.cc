// A watch on a single member whose engine cannot read the history.
#include <gtest/gtest.h>

#include "core/watch/watch_client.h"

namespace quorate::test::damaged_history {
namespace {

class DamagedHistory : public testing::Test {
 protected:
  // Afterwards "old" is only in a table, whose reads fail with `code`.
  void start_failing(plugin::Code code) {
    rig_.options.index_records = true;
    ASSERT_TRUE(rig_.start().ok());
    for (const char* key : {"old", "other"}) rig_.put(key, std::string(20'000, 'v'));
    ASSERT_TRUE(rig_.stop().ok() && rig_.start().ok());
    rig_.files->fail({.op = FileOp::kRead, .path_part = ".ldb", .repeated = true, .code = code});
    client_.emplace(rig_).create({.key = "old", .start_revision = 1});
    run_a_second();
    ASSERT_TRUE(client_->take().created);
  }
  void run_a_second() {
    for (int i = 0; i < 100; ++i) rig_.executor.advance(10'000'000);
  }

  NodeRig rig_{"leveldb", 1};
  std::optional<WatchClient> client_;
};

TEST_F(DamagedHistory, EndsTheWatchAndNotItsStream) {
  ASSERT_NO_FATAL_FAILURE(start_failing(plugin::Code::kCorruption));
  ASSERT_TRUE(client_->has_response());
  const api::WatchResponse response = client_->take();
  EXPECT_TRUE(response.canceled);
  EXPECT_EQ(response.compact_revision, 3);
  EXPECT_NE(response.cancel_reason.find("damaged"), std::string::npos);
  for (const std::string& line : rig_.log->lines()) EXPECT_EQ(line.find("cannot read history"), line.npos);

  client_->create({.key = "old"});
  rig_.put("old", "new");
  run_a_second();
  EXPECT_TRUE(client_->take().created);
  EXPECT_EQ(client_->take().events.size(), 1u);
}

TEST_F(DamagedHistory, AnotherErrorIsRetried) {
  ASSERT_NO_FATAL_FAILURE(start_failing(plugin::Code::kIo));
  EXPECT_FALSE(client_->has_response());
  rig_.files->clear_faults();
  run_a_second();
  EXPECT_EQ(client_->take().events.size(), 1u);
}

}  // namespace
}  // namespace quorate::test::damaged_history
