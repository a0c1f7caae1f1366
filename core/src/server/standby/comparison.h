// Compares the standby's HashKV with the source's, at one revision and one compacted revision. Equal hashes
// are recorded in the log; different ones break the standby. Both sides read all of their data for it.
//
// [loop] On the leader.
#pragma once

#include "server/standby/follower.h"

namespace quorate::server::standby {

class Comparison {
 public:
  // Both outlive it.
  Comparison(Session& session, const Follower& follower)
      : session_(session), follower_(follower), scope_(session.executor()) {}

  // Starts one, or joins the one that is running. `done` runs once, unless this is destroyed first.
  void run(Done done);
  // To be called periodically. Runs one when the interval has passed, and soon after `is_due` was set.
  void tick(bool is_due);

 private:
  struct Hash {
    uint32_t hash;
    int64_t revision, compacted;
  };
  void ask_source();
  void align(const Hash& source);
  void hash(const Hash& source);
  void retry();
  void finish(const api::RpcError& error);

  Session& session_;
  const Follower& follower_;
  Scope scope_;
  std::vector<Done> waiters_;
  int tries_ = 0;
  bool is_due_ = false;
  uint64_t earliest_ns_ = 0, watch_number_ = 0;
};

}  // namespace quorate::server::standby
