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
  EXPECT_TRUE(says(R"(alarm raised{"alarm":"NOSPACE","member-id":"ab"})"));
  EXPECT_TRUE(says(R"(alarm disarmed{"alarm":"NOSPACE","member-id":"ab"})"));
  call("/etcdserverpb.KV/Compact", api::CompactionRequest{.revision = 3, .physical = true});
  EXPECT_TRUE(says(R"(finished scheduled compaction{"compact-revision":3})"));
}

}  // namespace
}  // namespace quorate::test
