// Logins that overlap a change of their user's password.
#include "support/auth/auth_rig.h"

namespace quorate::test {
namespace {

class PasswordChange : public AuthTest {
 protected:
  static constexpr uint64_t kCheckNs = kSecond / 4;

  void SetUp() override {
    start_secured();
    add_user("app");
    rig.member(0).auth->delay_ns = kCheckNs;
    member = 1;  // makes the changes, and hashes quickly
  }
  // Returns once member 0 checks the first of them.
  std::vector<CallRef> begin_logins(size_t count) {
    const uint64_t before = checks();
    const std::string password = password_of("app");
    std::vector<CallRef> logins(count);
    for (CallRef& call : logins) {
      call = rig.client().call(rig.member(0).client_url, api::method(Id::kAuthenticate).path,
                               api::AuthenticateRequest{.name = "app", .password = password});
    }
    EXPECT_TRUE(wait([&] { return checks() > before; }));
    return logins;
  }
  uint64_t checks() { return rig.member(0).auth->checks; }
};

TEST_F(PasswordChange, ToTheSamePasswordFailsNoLoginAndKeepsTheirOrder) {
  const uint64_t before = checks();
  const std::vector<CallRef> logins = begin_logins(12);
  change_password("app");
  for (const CallRef& call : logins) {
    ASSERT_TRUE(wait([&] { return call->ended; }));
    ASSERT_EQ(call->text, "");
    EXPECT_TRUE(&call != &logins.front() || !logins.back()->ended);
    const std::string token(call->reply<api::AuthenticateResponse>(arena).token);
    EXPECT_EQ(as(token, Id::kAuthUserGet, api::AuthUserGetRequest{.name = "app"}), "");
  }
  EXPECT_LT(checks() - before, 2 * logins.size()) << "only checks that were running are repeated";
}

TEST_F(PasswordChange, ToAnotherPasswordFailsTheOldOne) {
  const std::vector<CallRef> logins = begin_logins(3);
  ASSERT_EQ(as(root, Id::kAuthUserChangePassword,
               api::AuthUserChangePasswordRequest{.name = "app", .password = "another"}),
            "");
  for (const CallRef& call : logins) {
    ASSERT_TRUE(wait([&] { return call->ended; }));
    EXPECT_EQ(call->text, kBadLogin);
  }
}

TEST_F(PasswordChange, ThatNeverEndsGivesAnErrorThatClientsRetry) {
  const uint64_t before = checks();
  const CallRef call = begin_logins(1)[0];
  while (!call->ended) change_password("app");
  EXPECT_EQ(call->code, api::GrpcCode::kUnavailable) << call->text;
  EXPECT_EQ(checks() - before, 5u);
}

}  // namespace
}  // namespace quorate::test
