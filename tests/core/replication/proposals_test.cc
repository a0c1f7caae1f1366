// Both ends of a proposal: Proposals and ForwardedProposals.
#include "fixture.h"

namespace quorate::server {
namespace {

class ProposalsTest : public ComponentTest {
 protected:
  plugin::Buffer sent_entry(size_t call) {
    ProposeCall sent;
    EXPECT_TRUE(decode(calls.at(call).request, &sent));
    return sent.entries.at(0);
  }
  LeaderAnswer::Kind accept(uint64_t request, Term term, MemberId origin) {
    const ProposeCall call{term, 1, {with_origin(put_entry("a"), {origin.value, request})}, Index(1)};
    return forwarded.accept(other, encode(call)).kind;
  }
  ForwardedProposals forwarded{{scheduler, raft, proposals, [this](const EntryView&) { return denial; }}};
};

TEST_F(ProposalsTest, AWriteWhoseResponseWasLostKeepsItsNumberEvenAfterARefusal) {
  follow();
  propose(put_entry("a"));
  for (size_t attempt = 0; attempt < 3; ++attempt) {
    submit();
    EXPECT_EQ(origin_of(sent_entry(attempt)).request, 1000u);
    attempt == 0 ? lose(attempt)
                 : respond(attempt, LeaderAnswer::failed(api::rpc_error(api::Error::kNoSpace)));
    executor.advance(10 * kMs);
  }
  replicate(sent_entry(0));
  apply();
  EXPECT_EQ(results, Results{"ok"});
  EXPECT_EQ(proposals.size(), 0u);
}

TEST_F(ProposalsTest, AWriteIsProposedAgainOnlyOnceANewTermProvesItLost) {
  follow();
  propose(put_entry("a"));
  submit();
  lose(0);
  follow();
  executor.advance(kSec);
  submit();
  EXPECT_EQ(calls.size(), 1u);
  replicate(put_entry("b"));
  apply();
  submit();
  EXPECT_EQ(origin_of(sent_entry(1)).request, 1001u);
  EXPECT_TRUE(results.empty());
}

TEST_F(ProposalsTest, TheLeaderChecksTheEntriesOfAMemberWithAnEmptyStore) {
  lead();
  int checks = 0;
  ForwardedProposals counting{{scheduler, raft, proposals, [&](const EntryView&) {
                                 ++checks;
                                 return denial;
                               }}};
  counting.accept(
      other, encode(ProposeCall{raft.term(), 1, {with_origin(put_entry("a"), {other.value, 1})}, Index()}));
  EXPECT_EQ(checks, 1);
}

TEST_F(ProposalsTest, ALeadersOwnEntryIsNeverForwarded) {
  lead();
  EXPECT_FALSE(propose(revoke_entry(1), true));
  follow();
  submit();
  EXPECT_TRUE(calls.empty());
  EXPECT_EQ(results, Results{text_of(api::Error::kNotLeader)});
}

TEST_F(ProposalsTest, ALeaderAuthorizesAfterItHasAppliedChangesOfUsers) {
  lead();
  const Index before = last();
  propose(put_entry("a"));
  EXPECT_FALSE(proposals.submit({.has_unapplied_auth_change = true}));
  denial = api::rpc_error(api::Error::kPermissionDenied);
  submit();
  EXPECT_EQ(last(), before);
  EXPECT_EQ(results, Results{denial->text});
}

TEST_F(ProposalsTest, AFullQueueRefusesUntilItsWritesTimeOut) {
  EXPECT_FALSE(propose(put_entry(std::string(100'000, 'k'))));
  EXPECT_EQ(propose(put_entry("a")), api::rpc_error(api::Error::kRequestTooManyRequests));
  executor.advance(kTimeoutNs);
  proposals.expire();
  EXPECT_EQ(results, Results{text_of(api::Error::kTimeout)});
  EXPECT_FALSE(proposals.refusal());
}

TEST_F(ProposalsTest, ALeaderAppendsEachForwardedNumberOnce) {
  lead();
  const Index before = last();
  for (const uint64_t request : {2, 1, 2, 1})
    EXPECT_EQ(accept(request, raft.term(), other), LeaderAnswer::Kind::kDone);
  EXPECT_EQ(last(), before + 2);
}

TEST_F(ProposalsTest, ALeaderAppendsNothingOfAnotherTermOrSender) {
  lead();
  const Index before = last();
  EXPECT_EQ(accept(1, raft.term() - 1, other), LeaderAnswer::Kind::kNotLeader);
  EXPECT_EQ(accept(1, raft.term(), third), LeaderAnswer::Kind::kFailed);
  EXPECT_EQ(accept(UINT64_MAX / 2, raft.term(), other), LeaderAnswer::Kind::kFailed);
  EXPECT_EQ(last(), before);
}

TEST_F(ProposalsTest, AForwardedWriteThatIsDeniedBecomesARefusalInTheLog) {
  lead();
  denial = api::rpc_error(api::Error::kPermissionDenied);
  EXPECT_EQ(accept(1, raft.term(), other), LeaderAnswer::Kind::kDone);
  EXPECT_EQ(origin_of(raft.log().at(last()).data).member, other.value);
  commit();
  apply();
  EXPECT_EQ(data->state.store().revision(), 1);
}

}  // namespace
}  // namespace quorate::server
