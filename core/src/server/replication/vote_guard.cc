#include "server/replication/vote_guard.h"

#include <set>
#include <variant>

#include "base/assert.h"
#include "telemetry/log.h"

namespace quorate::server {

VoteGuard::VoteGuard(Parts parts, std::string note) : parts_(std::move(parts)), note_(std::move(note)) {
  others_.recall(note_);
}

void VoteGuard::start() {
  std::set<MemberId> peers;
  for (const auto& [id, info] : parts_.membership.members()) {
    if (id != parts_.membership.self) peers.insert(MemberId(id));
  }
  own_.expect(peers, now_ns());
  if (!parts_.found_with_majority) own_.require_empty_logs_of(peers);
  own_.recall(note_);
  if (parts_.log_is_copy) own_.doubt();
  has_persisted_target_ = is_recovering();
}

void VoteGuard::on_members_changed() {
  members_since_ = parts_.raft.commit_index();
  for (const auto& [id, shared] : parts_.membership.removed()) others_.forget(MemberId(id));
}

VoteGuard::Rights VoteGuard::update_rights() {
  const uint64_t now = now_ns();
  const bool may_vote = own_.may_vote(parts_.raft, now);  // first: may_elect() depends on it
  QUORATE_ASSERT(!may_vote || !(has_lost_log() || is_unchecked_copy()),
                 "a member that does not know its recovery target does not vote");
  return {may_vote, own_.may_elect(parts_.raft.log().last(), now), trusted_};
}

std::set<MemberId> VoteGuard::missing_founders() const {
  return parts_.raft.log().last().term == Term(1) ? own_.missing_founders() : std::set<MemberId>();
}

// Raft sends a dropped message again. Heartbeats pass, because the leader may need this member to stay
// leader.
bool VoteGuard::admits(const raft::Message& message) const {
  if (const auto* request = std::get_if<raft::PreVoteRequest>(&message))
    return own_.may_elect({request->last_index, request->last_term}, now_ns());
  if (const auto* request = std::get_if<raft::VoteRequest>(&message)) {
    const bool may_have_voted = is_recovering() && request->term <= highest_peer_term();
    return !may_have_voted && own_.may_elect({request->last_index, request->last_term}, now_ns());
  }
  const bool changes_log = std::holds_alternative<raft::AppendEntries>(message) ||
                           std::holds_alternative<raft::InstallSnapshot>(message);
  return !changes_log || !awaits_peers();
}

void VoteGuard::observe(MemberId from, const raft::Message& message) {
  if (const auto* ack = std::get_if<raft::AppendResponse>(&message); ack != nullptr && !ack->rejected)
    others_.add(from, {ack->term, ack->index});
  if (const auto* heartbeat = std::get_if<raft::Heartbeat>(&message)) observe_heartbeat(*heartbeat);
  const auto* append = std::get_if<raft::AppendEntries>(&message);
  if (append != nullptr && append->term >= parts_.raft.term()) led_in_[from] = append->term;
}

// Followers remember what all have acknowledged, so that this outlives the leader. "All" means the members
// known here only if the leader has committed an entry of its own after their last change.
void VoteGuard::observe_heartbeat(const raft::Heartbeat& heartbeat) {
  const Index held = heartbeat.held_by_all;
  if (held <= members_since_ || parts_.raft.log().term_at(held) != heartbeat.term) return;
  for (const auto& [id, info] : parts_.membership.members()) {
    if (id != parts_.membership.self) others_.add(MemberId(id), {heartbeat.term, held});
  }
}

void VoteGuard::on_welcome(MemberId from, const peer::Welcome& welcome) {
  const raft::RaftLog::Position last = parts_.raft.log().last();
  const bool was_recovering = is_recovering();
  if (own_.compare({welcome.known_term, welcome.known_index}, parts_.raft)) {
    QUORATE_ASSERT(is_recovering(), "a rollback sets a recovery target");
    if (!was_recovering) own_.forget_logs_if_heard(from);
    log_error(
        parts_.log,
        "this member's disk was rolled back: it lacks entries that it acknowledged; not voting until "
        "it has caught up",
        {{"remote-peer-id", from}, {"remembered-index", welcome.known_index}, {"own-index", last.index}});
    persist();
  }
  // If it has all that it sent as a leader, Raft's own rule is enough.
  if (std::pair(last.term, last.index) < std::pair(welcome.led_term, welcome.led_index))
    own_.has_led({welcome.led_index, welcome.led_term}, now_ns(), parts_.election_ns);
  if (welcome.has_everything || from == trusted_) trusted_ = welcome.has_everything ? from : MemberId();
  own_.heard(from, welcome.term);
  own_.heard_of_log(from, welcome);
  if (welcome.has_everything) set_target_of_copy({welcome.term, welcome.last_index});
}

void VoteGuard::fill_welcome(MemberId member, peer::Welcome* welcome) const {
  const raft::RaftCore& raft = parts_.raft;
  const raft::RaftLog::Position last = raft.log().last();
  raft::RaftLog::Position led;
  if (const auto at = led_in_.find(member); at != led_in_.end() && raft.config().voters.contains(raft.id()))
    led = raft.log().last_not_above(last.index, at->second);
  welcome->led_term = led.term;
  welcome->led_index = led.index;
  welcome->has_everything = !is_recovering() && raft.is_pair_with(member);
  welcome->last_term = last.term;
  welcome->last_index = last.index;
  welcome->voters = has_lost_log() ? 0 : raft.settled_voters();
}

void VoteGuard::on_leader_log_end(const peer::Promised& end) {
  // A deposed leader may lack committed entries.
  if (!awaits_peers() && end.term >= parts_.raft.term()) own_.owe(end);
}

void VoteGuard::check_copy() {
  // It takes two round trips. LeaderClient repeats a lost request meanwhile.
  const uint64_t timeout_ns = std::max<uint64_t>(3 * parts_.election_ns, 1'000'000'000);
  if (!is_unchecked_copy()) return;
  if (const auto longest = own_.longest(parts_.raft))
    return set_target_of_copy({parts_.raft.term(), longest->index});
  if (!parts_.raft.leader() || std::exchange(is_asking_leader_, true)) return;
  parts_.leader.ask({Question::kLogEnd, 0, {}}, now_ns() + timeout_ns, true,
                    [this](const LeaderAnswer& response) {
                      QUORATE_ASSERT(is_asking_leader_, "one request at a time is open");
                      is_asking_leader_ = false;
                      const Term term(static_cast<uint64_t>(response.number));
                      if (response.kind == LeaderAnswer::Kind::kDone && term >= parts_.raft.term())
                        set_target_of_copy({term, response.index});
                    });
}

void VoteGuard::set_target_of_copy(const peer::Promised& target) {
  if (is_stopped_ || !is_unchecked_copy()) return;
  own_.settle(target);
  log_info(parts_.log, "learned from the other members how much the copied log may lack; catching up",
           {{"last-index", target.last_index}, {"own-index", parts_.raft.log().last().index}});
  persist();
}

void VoteGuard::persist() {
  constexpr uint64_t kIntervalNs = 1'000'000'000;  // each note costs a sync
  note_due_ns_ = now_ns() + kIntervalNs;
  // The mark of a lost log stays until the recovery is complete.
  if (note_ == kRelearns && is_recovering()) return;
  has_persisted_target_ = is_recovering();
  std::string note = own_.note() + others_.note();
  if (note == note_) return;
  note_ = std::move(note);
  parts_.store_note(note_);
}

void VoteGuard::persist_if_due(bool is_out_of_space) {
  if (has_persisted_target_ ? !is_recovering() : now_ns() >= note_due_ns_ && !is_out_of_space) persist();
}

}  // namespace quorate::server
