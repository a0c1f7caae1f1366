// Keeps a member whose disk was rolled back, copied or lost from electing a leader that lacks committed
// entries.
//
// It holds this member's recovery target (promises.h has the protocol) and the log positions that the others
// have acknowledged. Both are persisted as one note in the WAL's metadata.
//
// [loop] Borrows its parts.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "server/replication/leader_client.h"
#include "server/replication/promises.h"
#include "server/replication/remembered.h"
#include "server/state/membership.h"

namespace quorate::server {

class VoteGuard {
 public:
  struct Parts {
    Clock& clock;
    plugin::Log* log;
    const raft::RaftCore& raft;
    const Membership& membership;
    LeaderClient& leader;
    uint64_t election_ns;
    bool log_is_copy;  // see stamp.h
    bool found_with_majority;
    std::function<void(const std::string&)> store_note;
  };
  // `note`: as the WAL has it.
  VoteGuard(Parts parts, std::string note);
  VoteGuard(const VoteGuard&) = delete;
  VoteGuard& operator=(const VoteGuard&) = delete;

  // At the start of a member that has peers, before any message.
  void start();
  void stop() { is_stopped_ = true; }
  void on_members_changed();

  // ---- Decisions
  struct Rights {
    bool may_vote, may_campaign;
    MemberId trusted;  // has everything, and gets a vote in any case; 0: nobody
  };
  // Also ends a recovery whose target is reached.
  Rights update_rights();
  // False: Raft must not get the message now. As of the last update_rights().
  bool admits(const raft::Message& message) const;
  bool is_recovering() const { return own_.owes(); }
  bool has_lost_log() const { return own_.forgot_all(); }
  // Its log is a copy, and it does not know yet how much that lacks.
  bool is_unchecked_copy() const { return own_.in_doubt(); }
  // It accepts no entries until it has heard more from the others.
  bool awaits_peers() const { return own_.listens(); }
  // The founders without whose response this member elects nobody. Empty unless it is an empty founder.
  std::set<MemberId> missing_founders() const;
  Term highest_peer_term() const { return own_.told(); }

  // ---- What the others report
  void observe(MemberId from, const raft::Message& message);
  void on_welcome(MemberId from, const peer::Welcome& welcome);
  void on_peer_down(MemberId member) { own_.heard(member); }
  void on_welcome_postponed(MemberId member) { own_.will_say(member, now_ns()); }
  // The end of a leader's log becomes the target of a member that has lost its own.
  void on_leader_log_end(const peer::Promised& end);
  // Periodic: finds the target of a copy.
  void check_copy();

  // ---- What this member reports
  peer::Promised acknowledged_by(MemberId member) const { return others_.of(member); }
  void fill_welcome(MemberId member, peer::Welcome* welcome) const;

  // ---- The note. It is stored only if it has changed.
  void persist();
  void persist_if_due(bool is_out_of_space);
  bool has_persisted_target() const { return has_persisted_target_; }

 private:
  uint64_t now_ns() const { return parts_.clock.monotonic_ns(); }
  void observe_heartbeat(const raft::Heartbeat& heartbeat);
  void set_target_of_copy(const peer::Promised& target);

  const Parts parts_;
  Promises own_;
  Remembered others_;
  std::string note_;
  uint64_t note_due_ns_ = 0;
  bool has_persisted_target_ = false;
  bool is_asking_leader_ = false;
  bool is_stopped_ = false;
  Index members_since_;  // no applied membership change lies after it
  MemberId trusted_;
  std::map<MemberId, Term> led_in_;  // the latest term in which each has sent entries
};

}  // namespace quorate::server
