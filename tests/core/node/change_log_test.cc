// What an operator changes is in the log of every member.
#include <gtest/gtest.h>

#include "support/node_rig.h"

namespace quorate::test {
namespace {

class ChangeLog : public testing::Test {
 protected:
  template <typename Request>
  void call(const char* method, const Request& request) {
    auto call = rig_.call(method, request);
    rig_.executor.advance(1'000'000'000);
    EXPECT_TRUE(call->ok()) << method << ": " << call->text;
  }
  bool says(const std::string& line) {
    for (const std::string& said : rig_.log->lines())
      if (said == line) return true;
    return false;
  }
  NodeRig rig_{"memory", 1};
};

TEST_F(ChangeLog, NamesAlarmsAndCompactions) {
  ASSERT_TRUE(rig_.start().ok());
  rig_.put("a", "1");
  rig_.put("a", "2");
  const size_t before = rig_.log->lines().size();
  rig_.put("a", "3");
  EXPECT_EQ(rig_.log->lines().size(), before);
  using Action = api::AlarmRequest::AlarmAction;
  for (Action action : {Action::kActivate, Action::kGet, Action::kDeactivate}) {
    call("/etcdserverpb.Maintenance/Alarm",
         api::AlarmRequest{.action = action, .memberID = 0xab, .alarm = api::AlarmType::kNoSpace});
  }
  EXPECT_TRUE(says(R"(alarm raised{"alarm":"NOSPACE","member-id":"ab",)"
                   R"("etcd-msg":"message exceeded backend quota; raising alarm"})"));
  EXPECT_TRUE(says(R"(alarm disarmed{"alarm":"NOSPACE","member-id":"ab"})"));
  call("/etcdserverpb.KV/Compact", api::CompactionRequest{.revision = 3, .physical = true});
  EXPECT_TRUE(says(R"(finished scheduled compaction{"compact-revision":3})"));
}

TEST(ResumedCompaction, LogsItsEndOnce) {
  NodeRig rig("leveldb", 1);
  rig.options.compaction_batch_limit = 1;
  rig.options.compaction_sleep_ns = 1'000'000'000;
  const auto lines = [&] {
    return std::ranges::count(rig.log->lines(), R"(finished scheduled compaction{"compact-revision":50})");
  };
  ASSERT_TRUE(rig.start().ok());
  for (int i = 0; i < 50; ++i) rig.put("a", "v");
  ASSERT_TRUE(rig.call("/etcdserverpb.KV/Compact", api::CompactionRequest{.revision = 50})->ok());
  for (int restarts = 0; restarts < 2; ++restarts) {
    ASSERT_TRUE(rig.stop().ok());
    ASSERT_TRUE(rig.start().ok());
    EXPECT_EQ(lines(), restarts);
    for (int i = 0; i < 100; ++i) rig.executor.advance(1'000'000'000);
    EXPECT_EQ(lines(), 1);
  }
}

}  // namespace
}  // namespace quorate::test
