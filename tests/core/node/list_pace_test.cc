// A list that needs the engine gains one part in each iteration of a busy loop, so the parts' size is its
// pace.
#include <gtest/gtest.h>

#include "flow/account.h"
#include "support/fake_connection.h"
#include "support/node_rig.h"

namespace quorate::test::list_pace {
namespace {

constexpr uint64_t kMiB = 1U << 20;

class ListPace : public testing::TestWithParam<std::string> {
 protected:
  void SetUp() override {
    rig_.options.cache_bytes = 64 << 10;
    ASSERT_TRUE(rig_.start().ok());
    for (int i = 0; i < 1500; ++i) rig_.put("k" + std::to_string(1000 + i), std::string(4000, 'v'));
    rig_.executor.advance(60'000'000'000);
    connection_->set_budget(24 * kMiB);
  }
  plugin::Ref<ClientCall> list(int64_t limit = 0) {
    plugin::Ref<ClientCall> call = rig_.open("/etcdserverpb.KV/" + GetParam(), {}, 0, connection_.get());
    call->stop_reading();
    call->ask(api::RangeRequest{.key = "k", .range_end = "l", .limit = limit});
    rig_.executor.run_until_idle();
    return call;
  }
  // The client takes all that is queued once in each round.
  int rounds_of_a_list() {
    const plugin::Ref<ClientCall> call = list();
    int rounds = 1;
    for (; !call->ended && rounds < 1000; ++rounds) {
      call->read_on();
      call->stop_reading();
      rig_.executor.run_until_idle();
    }
    EXPECT_TRUE(call->ok()) << call->text;
    return rounds;
  }

  plugin::Ref<FakeConnection> connection_ = plugin::make<FakeConnection>();
  NodeRig rig_{"memory", 7};
};
INSTANTIATE_TEST_SUITE_P(, ListPace, testing::Values("Range", "RangeStream"),
                         [](const auto& method) { return method.param; });

TEST_P(ListPace, OnlyAConnectionThatHasReadMuchGetsLargeParts) {
  EXPECT_GT(rounds_of_a_list(), 20);
  const plugin::Ref<ClientCall> unread = list();
  EXPECT_LT(unread->queued, kMiB / 2);
  unread->cancel();

  connection_->account().on_sent(9 * kMiB);
  EXPECT_LT(rounds_of_a_list(), 15);
  const plugin::Ref<ClientCall> stalled = list();
  EXPECT_LT(stalled->queued, kMiB + kMiB / 4);
  stalled->cancel();
}

TEST_P(ListPace, ManyClientsThatStopReadingHoldLittle) {
  connection_->account().on_sent(9 * kMiB);
  for (const int64_t records : {250, 300, 0}) {
    std::vector<plugin::Ref<ClientCall>> calls(40);
    uint64_t queued = 0;
    for (plugin::Ref<ClientCall>& call : calls) queued += (call = list(records))->queued;
    EXPECT_LT(queued, 14 * kMiB) << records;
    for (const plugin::Ref<ClientCall>& call : calls) call->cancel();
    rig_.executor.run_until_idle();
  }
}

}  // namespace
}  // namespace quorate::test::list_pace
