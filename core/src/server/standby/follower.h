// Turns a watch of the source's keys into log entries, one for each revision. Before each watch it proves
// that the source still has this standby's history: by its revision, its number of keys, and the events of
// the last revisions that both have. If that fails or a revision is missing, and the next member gives the
// same result, the standby is broken.
//
// [loop] On the leader.
#pragma once

#include <optional>

#include "server/standby/session.h"

namespace quorate::server::standby {

class Follower {
 public:
  // Starts at once. The session outlives it.
  explicit Follower(Session& session);
  ~Follower();

  // Whether the source on the session's current connection is known to continue this history.
  bool is_verified() const { return is_verified_ && !session_.is_broken(); }
  // Changes with every watch. What was read from the source in between belongs to the verified history.
  uint64_t watch_number() const { return watch_number_; }
  const std::string& failure() const { return failure_; }  // why it is not verified
  // Whether a watch has begun without any revision to compare since the last call.
  bool take_unproven() { return std::exchange(is_unproven_, false); }

  // To be called periodically, with the latest revision that the source has reported.
  void tick(int64_t source_revision);
  // Proves the history anew, at the next member. A second suspicion at the same revision breaks the standby.
  void suspect(const std::string& cause);

 private:
  void stop();
  void restart(const std::string& why);
  void fail(const std::string& cause);
  void connect();
  void check_revision();
  void check_keys();
  void read_history(mvcc::Revision from);
  int64_t start_of_overlap() const;
  void watch(int64_t start);
  void on_message(const plugin::Buffer& message);
  void on_verified();
  void propose_received();
  void propose(backup::ChangeBatch batch);
  void propose_ready();
  void read_on();

  Session& session_;
  Scope lifetime_;
  Scope attempt_;  // reset with the watch
  plugin::Ref<SourceCall> watch_;
  std::optional<backup::ChangeAssembler> assembler_;
  backup::Position start_;                     // of this standby, when the attempt began
  std::map<int64_t, uint64_t> history_bytes_;  // of its last revisions
  uint64_t watch_number_ = 0;
  uint64_t proposed_bytes_ = 0, proposed_entries_ = 0;  // without an outcome
  uint64_t held_bytes_ = 0;                             // that wait for the TTLs of their leases
  std::deque<backup::ChangeBatch> ready_;               // entries that wait for space in the log
  uint64_t fragment_bytes_ = 0;
  // Fragments cost etcd time that is quadratic in the number of events, so they are only the way past a
  // response that was too large to receive.
  bool needs_fragments_ = false, has_fragments_ = false;
  // Attempts since the watch last worked for a while. Each makes the source count its keys and read its
  // history.
  int costly_attempts_ = 0;
  bool is_costly_ = false;  // this attempt has got that far
  uint64_t watch_began_ns_ = 0;
  int64_t suspected_revision_ = 0;
  uint64_t progress_ns_ = 0;  // when the watch last had nothing to deliver, or delivered
  bool is_verified_ = false, is_unproven_ = false, is_paused_ = false, waits_for_log_ = false;
  std::string failure_ = "connecting";
};

}  // namespace quorate::server::standby
