#include "server/replication/leader_client.h"

#include <algorithm>

#include "base/assert.h"
#include "base/buggify.h"
#include "peer/methods.h"

namespace quorate::server {
namespace {

constexpr uint64_t kRetryAfterRefusalNs = 20'000'000;
constexpr uint64_t kRetryAfterSilenceNs = 1'000'000'000;

LeaderAnswer failed_with(api::Error error) { return LeaderAnswer::failed(api::rpc_error(error)); }

}  // namespace

struct LeaderClient::Request {
  AskCall call;
  uint64_t deadline_ns = 0;
  bool is_idempotent = false;
  Done done;  // empty: finished
  TimerId timer = 0;
  uint32_t attempts = 0;
  uint32_t remote_calls = 0;  // without a response
  bool is_served_locally = false;
};

void LeaderClient::ask(AskCall call, uint64_t deadline_ns, bool is_idempotent, Done done) {
  attempt(std::make_shared<Request>(Request{std::move(call), deadline_ns, is_idempotent, std::move(done)}));
}

void LeaderClient::call(std::string_view method, plugin::Buffer request, uint64_t deadline_ns,
                        peer::Reply done) {
  const MemberId leader = parts_.raft.leader();
  if (!leader) return done(api::rpc_error(api::Error::kNoLeader), {});
  parts_.call_member(plugin::Lane::kControl, leader, method, std::move(request), deadline_ns,
                     std::move(done));
}

// A member that hears no leader may still reach one, and a renewal needs nothing but the response.
MemberId LeaderClient::choose_member(const Request& request) const {
  const MemberId leader = parts_.raft.leader();
  if (leader || request.call.question != Question::kRenewLease) return leader;
  std::vector<MemberId> connected;
  for (const MemberId id : parts_.raft.config().voters) {
    if (parts_.is_connected(id)) connected.push_back(id);
  }
  return connected.empty() ? MemberId() : connected[request.attempts % connected.size()];
}

void LeaderClient::attempt(const std::shared_ptr<Request>& request) {
  QUORATE_ASSERT(request->is_idempotent || (request->remote_calls == 0 && !request->is_served_locally),
                 "only an idempotent request has two attempts in flight");
  if (is_stopped_) return finish(*request, failed_with(api::Error::kStopped));
  ++request->attempts;
  const MemberId member = choose_member(*request);
  if (!member || buggify("server: the leader is asked later"))
    return retry_after(request, kRetryAfterRefusalNs);
  if (request->is_idempotent) retry_after(request, kRetryAfterSilenceNs);
  auto on_response = scope_.guard([this, request](const LeaderAnswer& response) {
    if (!request->done) return;
    if (response.kind == LeaderAnswer::Kind::kNotLeader) return retry_after(request, kRetryAfterRefusalNs);
    // A deposed leader's read barrier expires together with the request, and either may be first.
    const bool lacks_leader = request->is_idempotent && !parts_.raft.leader() &&
                              response.error == api::rpc_error(api::Error::kTimeout);
    finish(*request, lacks_leader ? failed_with(api::Error::kNoLeader) : response);
  });
  if (member == parts_.raft.id()) {
    if (std::exchange(request->is_served_locally, true)) return;
    return parts_.serve_locally(request->call, [request, on_response](const LeaderAnswer& response) mutable {
      request->is_served_locally = false;
      on_response(response);
    });
  }
  // The control lane may be stuck behind a large write, and a follower's append lane is idle.
  const plugin::Lane lane = request->remote_calls++ % 2 == 0 ? plugin::Lane::kControl : plugin::Lane::kAppend;
  const auto on_reply = [request, on_response](const api::RpcError& error,
                                               const plugin::Buffer& reply) mutable {
    --request->remote_calls;
    LeaderAnswer response;
    if (error.ok() && decode(reply, &response)) return on_response(response);
    on_response(request->is_idempotent ? LeaderAnswer::not_leader()
                                       : failed_with(api::Error::kTimeoutDueToConnectionLost));
  };
  const uint64_t deadline_ns = request->deadline_ns;
  parts_.call_member(lane, member, peer::kAskMethod, encode(request->call), deadline_ns, on_reply);
}

void LeaderClient::retry_after(const std::shared_ptr<Request>& request, uint64_t pause_ns) {
  parts_.executor.cancel(request->timer);
  const uint64_t due_ns = std::min(now_ns() + pause_ns, request->deadline_ns);
  request->timer = parts_.executor.at(due_ns, scope_.guard([this, request] {
    request->timer = 0;
    if (now_ns() < request->deadline_ns) return attempt(request);
    const bool lacks_leader = request->is_idempotent && !parts_.raft.leader();
    finish(*request, failed_with(lacks_leader ? api::Error::kNoLeader : api::Error::kTimeout));
  }));
}

void LeaderClient::finish(Request& request, const LeaderAnswer& response) {
  QUORATE_ASSERT(request.done, "a request finishes once");
  parts_.executor.cancel(std::exchange(request.timer, 0));
  std::exchange(request.done, nullptr)(response);
}

}  // namespace quorate::server
