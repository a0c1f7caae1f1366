// When LeaderClient repeats a request, and when it must not.
#include "fixture.h"

namespace quorate::server {
namespace {

class LeaderClientTest : public ComponentTest {
 protected:
  void ask(Question question, bool is_idempotent) {
    leader.ask({question, 1, {}}, executor.now() + kTimeoutNs, is_idempotent, record_response());
  }
};

TEST(AskCall, NumbersTheChangesOfMembersAsEveryReleaseDoes) {
  const auto bytes_of = [](MemberChange change) {
    const plugin::Buffer bytes =
        encode(AskCall{Question::kChangeMembers, static_cast<uint64_t>(change), "r"});
    return std::string(bytes.chars(), bytes.size());
  };
  EXPECT_EQ(bytes_of(MemberChange::kAdd), "\x08\x03\x10\x0c\x1a\x01r");
  EXPECT_EQ(bytes_of(MemberChange::kRemove), "\x08\x03\x10\x0d\x1a\x01r");
  EXPECT_EQ(bytes_of(MemberChange::kUpdate), "\x08\x03\x10\x0e\x1a\x01r");
  EXPECT_EQ(bytes_of(MemberChange::kPromote), "\x08\x03\x10\x10\x1a\x01r");
}

TEST_F(LeaderClientTest, ARequestThatMayHaveHadAnEffectIsNotRepeated) {
  follow();
  ask(Question::kChangeMembers, false);
  respond(0, LeaderAnswer::not_leader());
  executor.advance(3 * kSec);
  lose(1);
  executor.advance(kTimeoutNs);
  EXPECT_EQ(calls.size(), 2u);
  EXPECT_EQ(results, Results{text_of(api::Error::kTimeoutDueToConnectionLost)});
}

TEST_F(LeaderClientTest, AnIdempotentRequestIsRepeatedOnTheOtherLaneAndTheFirstResponseCounts) {
  follow();
  ask(Question::kLeaseTime, true);
  executor.advance(kSec);
  ASSERT_EQ(calls.size(), 2u);
  EXPECT_NE(calls[0].lane, calls[1].lane);
  respond(0, {.number = 5});
  respond(1, {.number = 6});
  executor.advance(kTimeoutNs);
  EXPECT_EQ(results, Results{"5"});
}

TEST_F(LeaderClientTest, WithoutALeaderOnlyARenewalTriesTheOtherMembers) {
  ask(Question::kLeaseTime, true);
  executor.advance(kTimeoutNs);
  EXPECT_TRUE(calls.empty());
  EXPECT_EQ(results, Results{text_of(api::Error::kNoLeader)});
  ask(Question::kRenewLease, true);
  executor.advance(kSec);
  EXPECT_NE(calls.at(0).to, calls.at(1).to);
}

TEST_F(LeaderClientTest, ALeaderServesItselfUntilItStops) {
  lead();
  ask(Question::kLeaseTime, true);
  leader.stop();
  ask(Question::kLeaseTime, true);
  EXPECT_EQ(results, (Results{"99", text_of(api::Error::kStopped)}));
  EXPECT_TRUE(calls.empty());
}

}  // namespace
}  // namespace quorate::server
