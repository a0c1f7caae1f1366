// Calls that stay open must not use up their connection's limit of calls: the next one would wait for ever.
#include <gtest/gtest.h>

#include "api/method.h"
#include "support/fake_connection.h"
#include "support/node_rig.h"

namespace quorate::test {
namespace {

TEST(LongLivedCalls, RaiseTheLimitOfTheirConnectionWhileTheyAreOpen) {
  const auto connection = plugin::make<FakeConnection>();
  NodeRig rig("memory", 1);
  ASSERT_TRUE(rig.start().ok());
  ASSERT_TRUE(rig.call("/v3lockpb.Lock/Lock", api::LockRequest{.name = "m"})->ok());
  const auto check = [&](api::MethodId method, const auto& request) {
    SCOPED_TRACE(api::method(method).path);
    const auto call = rig.open(api::method(method).path, {}, 0, connection.get());
    call->send(request);
    rig.executor.run_until_idle();
    EXPECT_FALSE(call->ended) << call->text;
    EXPECT_EQ(connection->kept_calls(), 1);
    call->cancel();
    rig.executor.run_until_idle();
    EXPECT_EQ(connection->kept_calls(), 0);
  };
  check(api::MethodId::kLeaseKeepAlive, api::LeaseKeepAliveRequest{.ID = 1});
  check(api::MethodId::kHealthWatch, api::HealthCheckRequest());
  check(api::MethodId::kLock, api::LockRequest{.name = "m"});
  check(api::MethodId::kElectionCampaign, api::CampaignRequest{.name = "m"});
  check(api::MethodId::kElectionObserve, api::LeaderRequest{.name = "m"});
  check(api::MethodId::kElectionObserve, api::LeaderRequest{.name = "vacant"});
}

}  // namespace
}  // namespace quorate::test
