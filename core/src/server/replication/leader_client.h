// Sends requests to the current leader, and repeats them where that is safe.
//
// [loop] Borrows its parts. Destroying it drops the open requests of ask() without a response.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>

#include "peer/link.h"
#include "quorate/runtime.h"
#include "raft/raft.h"
#include "runtime/scope.h"
#include "server/replication/leader_call.h"

namespace quorate::server {

class LeaderClient {
 public:
  using Done = UniqueFunction<void(const LeaderAnswer&)>;
  struct Parts {
    Executor& executor;
    const raft::RaftCore& raft;
    std::function<bool(MemberId)> is_connected;
    // As peer::Peers::call_on().
    std::function<void(plugin::Lane, MemberId, std::string_view, plugin::Buffer, uint64_t, peer::Reply)>
        call_member;
    // This member is the leader.
    std::function<void(const AskCall&, Done)> serve_locally;
  };
  explicit LeaderClient(Parts parts) : parts_(std::move(parts)) {}
  LeaderClient(const LeaderClient&) = delete;
  LeaderClient& operator=(const LeaderClient&) = delete;

  // Retries until the deadline while the request has surely had no effect. An idempotent one is also sent
  // again after an error or a second of silence, and the first response counts. `done` runs once, possibly
  // before this returns, and never with kNotLeader.
  void ask(AskCall call, uint64_t deadline_ns, bool is_idempotent, Done done);
  // One attempt at any method. Fails at once if no leader is known.
  void call(std::string_view method, plugin::Buffer request, uint64_t deadline_ns, peer::Reply done);
  // Requests of ask() fail at their next attempt.
  void stop() { is_stopped_ = true; }

 private:
  struct Request;
  uint64_t now_ns() const { return parts_.executor.clock().monotonic_ns(); }
  MemberId choose_member(const Request& request) const;
  void attempt(const std::shared_ptr<Request>& request);
  void retry_after(const std::shared_ptr<Request>& request, uint64_t pause_ns);
  void finish(Request& request, const LeaderAnswer& response);

  const Parts parts_;
  bool is_stopped_ = false;
  Scope scope_{&parts_.executor};
};

}  // namespace quorate::server
