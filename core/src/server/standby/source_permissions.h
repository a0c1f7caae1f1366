// Checks the callers of forwarded writes against the source's roles. The source sees only the standby's own
// login, and the standby's copy of the users lags until it has downloaded a snapshot.
//
// One AuthStatus serves all checks that began before it. Only if the source's auth revision differs from that
// of the copy are the callers' roles read, once for each revision.
//
// [loop]
#pragma once

#include <deque>
#include <set>

#include "auth/policy.h"
#include "server/standby/source_client.h"

namespace quorate::server::standby {

class SourcePermissions {
 public:
  // Without an error, `newer` has the caller's user and roles as the source has them, and lives for the
  // callback. It is null if the copy decides alone.
  using Done = UniqueFunction<void(const api::RpcError&, const auth::AuthStore* newer)>;

  // All outlive it.
  SourcePermissions(Executor* executor, SourceClient& source, const auth::AuthStore& copy)
      : executor_(executor), source_(source), copy_(copy), scope_(executor) {}

  // False if no change on the source can take a permission from this caller, which may be null.
  bool applies_to(const auth::Identity* caller) const;
  // `done` runs once and never inside this method, unless the object is destroyed first.
  void read(std::shared_ptr<const auth::Identity> caller, uint64_t deadline_ns, Done done);
  // Fails all reads that are under way.
  void abort(const api::RpcError& error);

 private:
  struct Read {
    std::shared_ptr<const auth::Identity> caller;
    uint64_t deadline_ns;
    Done done;
  };
  void begin_batch();
  void on_status(const api::AuthStatusResponse& status);
  void want(std::string_view prefix, std::string_view name);
  void fetch();
  void fetch_user(const std::string& record);
  void fetch_role(const std::string& record);
  void on_fetched(const api::RpcError& error);
  void end_batch(const api::RpcError& error, const auth::AuthStore* newer);
  void forget();
  uint64_t timeout_ns() const;

  Executor* const executor_;
  SourceClient& source_;
  const auth::AuthStore& copy_;
  Scope scope_;  // reset with each batch
  std::vector<Read> queued_, batch_;

  uint64_t revision_ = 0;  // `newer_` is at least as new
  auth::AuthStore newer_;
  std::set<std::string> known_;     // records that are fetched or wanted, also if the source has none
  std::deque<std::string> wanted_;  // not requested yet
  size_t fetching_ = 0;
};

}  // namespace quorate::server::standby
