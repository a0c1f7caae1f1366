// What the most frequent requests allocate. The counts include the rig's own, so only a change of them
// matters.
#include <gtest/gtest.h>

#include "server/rpc/call.h"
#include "support/node_rig.h"
#include "support/sanitizer.h"
#include "system/sim/heap.h"

namespace quorate::sim::allocations {
namespace {

class Allocations : public testing::Test {
 protected:
  void SetUp() override {
    if (test::kSanitized) GTEST_SKIP() << "a sanitizer has its own operator new";
    ASSERT_TRUE(rig.start().ok());
    rig.put("key", "value");
  }

  // The least of many calls, since queues and tables grow now and then.
  template <typename Request>
  Allocated least_of(std::string_view method, const Request& request, bool half_closes = true) {
    Allocated least{UINT64_MAX, UINT64_MAX};
    for (int i = 0; i < 50; ++i) {
      const Allocated before = allocated;
      const auto call = rig.open(method);
      half_closes ? call->ask(request) : call->send(request);
      rig.executor.run_until_idle();
      least.blocks = std::min(least.blocks, allocated.blocks - before.blocks);
      least.bytes = std::min(least.bytes, allocated.bytes - before.bytes);
      EXPECT_EQ(call->messages.size(), 1u) << call->text;
      call->cancel();
    }
    return least;
  }

  test::NodeRig rig{"memory", 1};
  const api::PutRequest put{.key = "key", .value = "value"};
  const api::RangeRequest get{.key = "key"};
};

TEST_F(Allocations, OfAPut) { EXPECT_LE(least_of("/etcdserverpb.KV/Put", put).blocks, 23u); }

TEST_F(Allocations, OfAGet) { EXPECT_LE(least_of("/etcdserverpb.KV/Range", get).blocks, 12u); }

TEST_F(Allocations, OfATransaction) {
  api::RequestOp write, read;
  write.set_request_put(&put);
  read.set_request_range(&get);
  EXPECT_LE(least_of("/etcdserverpb.KV/Txn", api::TxnRequest{.success = {&write, 1}}).blocks, 31u);
  EXPECT_LE(least_of("/etcdserverpb.KV/Txn", api::TxnRequest{.success = {&read, 1}}).blocks, 26u);
}

TEST_F(Allocations, OfAWatch) {
  const api::WatchCreateRequest create{.key = "key"};
  api::WatchRequest request;
  request.set_create_request(&create);
  const Allocated least = least_of("/etcdserverpb.Watch/Watch", request, false);
  EXPECT_LE(least.blocks, 12u);
  EXPECT_LE(least.bytes, 929u);
}

// A watch adds 40 bytes, which fills the allocator's size class of 160 bytes.
static_assert(sizeof(server::StreamCall) <= 120);

}  // namespace
}  // namespace quorate::sim::allocations
