// A backup's view keeps the engine from freeing space, so a client cannot hold it without reading.
#include <gtest/gtest.h>

#include "support/node_rig.h"

namespace quorate::test {
namespace {

constexpr uint64_t kSecond = 1'000'000'000;

TEST(BackupStall, EndsTheCallAfterAMinuteWithoutProgress) {
  NodeRig rig("memory", 1);
  ASSERT_TRUE(rig.start().ok());
  for (int i = 0; i < 80; ++i) rig.put("key" + std::to_string(i), std::string(100'000, 'v'));
  const auto call = rig.open("/etcdserverpb.Maintenance/Snapshot");
  call->stop_reading();
  call->reader->on_message({});
  call->reader->on_half_close();
  for (int i = 0; i < 3; ++i) {  // a slow client
    rig.executor.advance(50 * kSecond);
    ASSERT_FALSE(call->ended) << call->text;
    call->queued = 0;
    call->reader->on_writable();
  }
  rig.executor.advance(61 * kSecond);
  EXPECT_EQ(call->code, api::GrpcCode::kUnavailable);
  EXPECT_NE(call->text.find("has read nothing for 60 s"), std::string::npos) << call->text;
}

}  // namespace
}  // namespace quorate::test
