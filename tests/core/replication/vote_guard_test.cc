// When VoteGuard lets a member vote and accept entries.
#include "fixture.h"

namespace quorate::server {
namespace {

class VoteGuardTest : public ComponentTest {
 protected:
  void restart(bool is_copy = false) {
    guard.emplace(VoteGuard::Parts{executor.clock(), log.get(), raft, data->state.membership, leader, kSec,
                                   is_copy, false, [this](const std::string& text) { note = text; }},
                  note);
    guard->start();
  }
  bool may_vote() { return guard->update_rights().may_vote; }

  std::string note;
  std::optional<VoteGuard> guard;
};

TEST_F(VoteGuardTest, AnIntactMemberVotesOnceThePeersHaveRespondedOrTimedOut) {
  restart();
  guard->on_welcome(other, {});
  EXPECT_FALSE(may_vote());
  EXPECT_TRUE(guard->admits(raft::AppendEntries()));
  guard->on_peer_down(third);
  EXPECT_TRUE(may_vote());
  restart();
  executor.advance(kSec);
  EXPECT_TRUE(may_vote());
}

TEST_F(VoteGuardTest, AMemberThatWasRolledBackDoesNotVoteUntilItHasCaughtUp) {
  restart();
  guard->on_welcome(other, {.known_term = Term(2), .known_index = last() + 2, .term = Term(2)});
  EXPECT_FALSE(guard->admits(raft::VoteRequest{Term(2), Index(100), Term(2)}));
  restart();
  executor.advance(kSec);
  follow();
  replicate(put_entry("a"));
  EXPECT_FALSE(may_vote());
  replicate(put_entry("b"));
  EXPECT_TRUE(may_vote());
  guard->persist_if_due(false);
  EXPECT_EQ(note, "");
}

TEST_F(VoteGuardTest, AfterACopyHasRunInItsPlaceAMemberMustHearEveryVoterAgain) {
  restart();
  const peer::Welcome plain{.voters = raft.settled_voters()};
  peer::Welcome revealing = plain;
  revealing.known_term = Term(2);
  revealing.known_index = last() + 2;
  guard->on_welcome(other, plain);
  guard->on_welcome(third, plain);
  guard->on_welcome(other, revealing);
  EXPECT_FALSE(may_vote());
  guard->on_welcome(third, revealing);
  guard->on_welcome(other, revealing);
  EXPECT_TRUE(may_vote());
}

TEST_F(VoteGuardTest, ACopyAcceptsNoEntriesUntilACurrentLeaderHasNamedItsTarget) {
  restart(true);
  executor.advance(kSec);
  follow();
  EXPECT_TRUE(guard->admits(raft::Heartbeat()));
  for (const int term : {1, 2}) {
    EXPECT_FALSE(guard->admits(raft::AppendEntries()));
    guard->check_copy();
    respond(term - 1, {.number = term, .index = last() + 1});
    EXPECT_FALSE(may_vote());
  }
  EXPECT_TRUE(guard->admits(raft::AppendEntries()));
  replicate(put_entry("a"));
  EXPECT_TRUE(may_vote());
}

TEST_F(VoteGuardTest, AcknowledgementsOfOthersSurviveARestart) {
  restart();
  guard->observe(other, raft::AppendResponse{.term = Term(2), .index = Index(9)});
  guard->observe(other, raft::AppendResponse{.term = Term(2), .rejected = true, .index = Index(20)});
  guard->persist_if_due(true);
  EXPECT_EQ(note, "") << "the disk is full";
  guard->persist_if_due(false);
  restart();
  EXPECT_EQ(guard->acknowledged_by(other).last_index, Index(9));
}

}  // namespace
}  // namespace quorate::server
