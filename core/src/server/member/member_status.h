// The conditions that decide whether a member serves: where it is in its lifecycle, whether its state can be
// trusted, and what must happen before clients are admitted.
//
// They change only through the named transitions below, and those that have a precondition assert it. A
// transition has no other effect: its caller logs it, and ends the calls that it concerns. For the health of
// disks and of the connection to the leader, see MemberHealth.
//
// [loop]
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "base/assert.h"

namespace quorate::server {

enum class StateHealth : uint32_t {
  kGood,
  kUnsettled,   // the members' states differ, and no majority is known to agree
  kRebuilding,  // the local state is invalid, and a snapshot will replace it
};

class MemberStatus {
 public:
  // ---- The member's lifecycle. Bootstrap and Server make these transitions.
  // While it is joining, the member has no replication, and may have no log and no store. It also counts as
  // joining while --force-new-cluster checks that the other members are silent.
  bool is_joining() const { return is_joining_; }
  bool is_stopping() const { return is_stopping_; }
  bool has_failed() const { return has_failed_; }
  // A halted member starts no new work. That is final.
  bool is_halted() const { return is_stopping_ || has_failed_; }

  void begin_join() {
    QUORATE_ASSERT(!is_halted(), "a halted member does not join");
    is_joining_ = true;
  }
  void end_join() {
    QUORATE_ASSERT(is_joining_, "a join ends once");
    is_joining_ = false;
  }
  // Both a drain and a close stop the member, so this may be repeated.
  void begin_stop() { is_stopping_ = true; }
  void fail() {
    QUORATE_ASSERT(!has_failed_, "only the first fatal error counts");
    has_failed_ = true;
  }

  // ---- The state's health. Bootstrap and StateRepair make these transitions.
  StateHealth health() const { return health_; }
  bool is_state_good() const { return health_ == StateHealth::kGood; }
  bool is_rebuilding() const { return health_ == StateHealth::kRebuilding; }

  void on_states_differ() {
    QUORATE_ASSERT(health_ == StateHealth::kGood, "an invalid state stays invalid, whatever the others have");
    health_ = StateHealth::kUnsettled;
  }
  void on_states_agree() {
    QUORATE_ASSERT(health_ == StateHealth::kUnsettled, "only a snapshot makes an invalid state good");
    health_ = StateHealth::kGood;
  }
  // These two are allowed in any health. A good member also gets a snapshot, if it is too far behind.
  void begin_rebuild() { health_ = StateHealth::kRebuilding; }
  void on_snapshot_installed() { health_ = StateHealth::kGood; }

  // What the engine has lost, while no other member can repair it. The member serves the rest meanwhile.
  const std::string& known_damage() const { return known_damage_; }
  void defer_repair(std::string damage) {
    QUORATE_ASSERT(!is_rebuilding(), "a rebuild repairs all damage");
    known_damage_ = std::move(damage);
  }
  // A repair begins, or a snapshot has made it needless. Returns what was known.
  std::string end_deferred_repair() { return std::exchange(known_damage_, {}); }

  // ---- Authentication. Bootstrap, ReadyGate and RootSetup make these transitions.
  // The log has changes of users or roles from before the start, and the member has not caught up with them.
  bool is_auth_replay_pending() const { return is_auth_replay_pending_; }
  void begin_auth_replay() { is_auth_replay_pending_ = true; }
  void on_caught_up() { is_auth_replay_pending_ = false; }

  // A new cluster refuses clients until RootSetup has created the user root with this password hash.
  bool is_root_setup_pending() const { return !pending_root_hash_.empty(); }
  const std::string& pending_root_hash() const { return pending_root_hash_; }
  void begin_root_setup(std::string hash) {
    QUORATE_ASSERT(!is_root_setup_pending() && !hash.empty(), "root is set up once, and with a password");
    pending_root_hash_ = std::move(hash);
  }
  void end_root_setup() {
    QUORATE_ASSERT(is_root_setup_pending(), "the set-up ends once");
    pending_root_hash_.clear();
  }

 private:
  bool is_joining_ = false;
  bool is_stopping_ = false;
  bool has_failed_ = false;
  bool is_auth_replay_pending_ = false;
  StateHealth health_ = StateHealth::kGood;
  std::string known_damage_;
  std::string pending_root_hash_;
};

}  // namespace quorate::server
