// Copies what a watch does not show: leases, the compacted revision, and users and roles.
//
// [loop] On the leader. `done` runs once, unless the poller is destroyed first.
#pragma once

#include "server/standby/auth_copy.h"
#include "server/standby/follower.h"

namespace quorate::server::standby {

class Poller {
 public:
  struct Reading {
    // What the standby lacks at `changes.end.revision`, which it has applied. Never `auth`.
    backup::ChangeBatch changes{};
    std::vector<int64_t> leases{};  // all of the source's
    bool auth_differs = false;
  };

  // Both outlive it.
  Poller(Session& session, Follower& follower);

  // Reads the source's state as of now, and waits up to `timeout_ns` for its revision. `all_ttls`: looks up
  // the leases that the standby has, too, since an id may have been granted again with another TTL.
  void read(bool all_ttls, uint64_t timeout_ns, SourceClient::Done<Reading> done);
  // Reads, and puts the differences into the log. Users and roles follow later.
  void sync(bool all_ttls, Done done);
  bool is_copying_auth() const { return auth_copy_ != nullptr; }
  const std::string& auth_failure() const { return auth_failure_; }  // empty: the last copy succeeded
  // Whether the standby's user has lost a right since the follower connected.
  bool lacks_rights() const { return lacks_rights_; }
  // Whether the source may have compacted a revision before the watch delivered it, since the last call.
  bool take_unproven() { return std::exchange(is_unproven_, false); }

  // To be called periodically.
  void tick();

 private:
  struct Poll;
  using Shared = std::shared_ptr<Poll>;
  void read_leases(const Shared& poll);
  void read_auth(const Shared& poll);
  void read_compaction(const Shared& poll);
  void finish(const Shared& poll, const api::RpcError& error);
  void suspect(const Shared& poll, const std::string& cause);
  void copy_auth();
  void fail_auth_copy(const std::string& cause);

  Session& session_;
  Follower& follower_;
  Scope scope_;
  std::unique_ptr<AuthCopy> auth_copy_;
  uint64_t auth_copy_watch_ = 0, copy_began_ns_ = 0, next_copy_ns_ = 0;
  int failed_copies_ = 0, older_auth_polls_ = 0;  // in a row
  std::string auth_failure_;
  uint64_t next_poll_ns_ = 0;
  int64_t polled_revision_ = 0;  // was applied when the last poll asked for the compacted revision
  bool is_polling_ = false, is_unproven_ = false, lacks_rights_ = false;
};

}  // namespace quorate::server::standby
