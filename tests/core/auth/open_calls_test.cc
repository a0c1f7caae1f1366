// What a change of users or roles does to the calls that are open.
#include "support/auth/auth_rig.h"
#include "support/node_rig.h"

namespace quorate::test {
namespace {

class RecheckedCall final : public server::StreamCall {
 public:
  using StreamCall::StreamCall;
  void on_request(plugin::Buffer) override {}
  void on_requests_end() override {}
  void on_auth_change() override { ++checks; }

  int checks = 0;
};

TEST_F(AuthTest, AnOpenCallIsCheckedAgainOnlyIfItsCallerMayHaveLostAPermission) {
  start_secured();
  user_with_role("alice");
  server::Caller caller(server::Caller::Origin::kClient);
  caller.identity = std::make_shared<const auth::Identity>(auth::Identity{.principal = {.name = "alice"}});
  const auto writer = plugin::make<ClientCall>();
  const auto call = plugin::make<RecheckedCall>(
      server::NewCall{static_cast<server::Server&>(*rig.member(member).node).context(),
                      api::method(Id::kWatch), plugin::CallInfo(), writer.get(), caller});
  grant("alice", Type::kRead, "a");
  user_with_role("bob");
  grant("bob", Type::kRead, "b");
  revoke("bob", "b");
  EXPECT_EQ(as(root, Id::kAuthRoleDelete, api::AuthRoleDeleteRequest{.role = "bob"}), "");
  EXPECT_EQ(as(root, Id::kAuthUserDelete, api::AuthUserDeleteRequest{.name = "bob"}), "");
  EXPECT_EQ(call->checks, 0);
  grant("alice", Type::kWrite, "a");
  EXPECT_EQ(call->checks, 1);

  rig.member(member).auth->denies = [](std::string_view, std::span<const KeyAccess>) { return false; };
  set_root_role("alice", true);
  EXPECT_EQ(call->checks, 2) << "a plugin may deny because of a new role";
}

TEST_F(AuthTest, EnablingAuthenticationRemovesTheKeyOfAnAnonymousWaiter) {
  start();
  ASSERT_EQ(as("", Id::kLock, api::LockRequest{.name = "m"}), "");
  lease_with_key(2, "k");
  const CallRef waiter = open("", Id::kLock);
  waiter->send(api::LockRequest{.name = "m", .lease = 2});
  waiter->half_close();
  add_user("root");
  set_root_role("root", true);
  ASSERT_TRUE(replica(member).state().store().get("m/2"));
  ASSERT_EQ(as("", Id::kAuthEnable, api::AuthEnableRequest()), "");
  EXPECT_TRUE(wait([&] { return waiter->ended && !replica(member).state().store().get("m/2"); }));
}

}  // namespace
}  // namespace quorate::test
