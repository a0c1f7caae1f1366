// Compares the standby's HashKV with the source's, at one revision and one compacted revision. Equal hashes
// are recorded in the log; different ones from two members break the standby. Both sides read all of their
// data for it, and etcd applies no writes meanwhile, so it asks a member that the standby does not use
// otherwise.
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
  bool is_running() const { return !waiters_.empty(); }
  // What the last ones have left for the operator; empty: nothing.
  const std::string& problem() const { return problem_; }

 private:
  struct Hash {
    uint32_t hash;
    int64_t revision, compacted;
  };
  void connect();
  void ping();
  void ask_source(int64_t revision);
  void align(const Hash& source);
  void hash(int64_t revision, UniqueFunction<void(const mvcc::Store::Hash&)> done);
  void judge(const Hash& source, const mvcc::Store::Hash& own);
  void conclude(const Hash& source, const mvcc::Store::Hash& own, bool is_equal);
  void retry();
  void finish(const api::RpcError& error);

  Session& session_;
  const Follower& follower_;
  Scope scope_;
  std::vector<Done> waiters_;
  StandbyOptions options_;
  std::unique_ptr<SourceClient> source_;
  uint64_t differing_member_ = 0;  // whose hash awaits a second opinion
  std::string problem_;
  int tries_ = 0, failures_ = 0;
  bool is_due_ = false;
  uint64_t earliest_ns_ = 0;
};

}  // namespace quorate::server::standby
