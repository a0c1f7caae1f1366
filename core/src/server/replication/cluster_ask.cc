// Cluster::ask_leader(). A repeatable request that has no response after a second is sent again, and the
// first response counts, however late it is.
#include <algorithm>

#include "base/buggify.h"
#include "base/mutant.h"
#include "peer/methods.h"
#include "server/replication/cluster.h"

namespace quorate::server {
namespace {

constexpr uint64_t kAskAfterRefusalNs = 20'000'000;
constexpr uint64_t kAskAfterSilenceNs = 1'000'000'000;

LeaderAnswer failed_with(api::Error error) {
  return {LeaderAnswer::Kind::kFailed, api::rpc_error(error), 0, {}};
}

}  // namespace

struct Cluster::Asking {
  AskCall call;
  uint64_t deadline_ns = 0;
  bool repeatable = false;
  Answered done;  // empty: it is over
  TimerId timer = 0;
  uint32_t attempts = 0;
  uint32_t unanswered = 0;  // calls to other members
  bool waits_here = false;  // this member is working on it
};

void Cluster::ask_leader(AskCall call, uint64_t deadline_ns, bool repeatable, Answered done) {
  try_ask(std::make_shared<Asking>(Asking{std::move(call), deadline_ns, repeatable, std::move(done)}));
}

// A member that hears no leader may still reach one, and a renewal needs nothing but the response.
MemberId Cluster::whom_to_ask(const Asking& asking) const {
  const MemberId leader = parts_.raft.leader();
  if (leader || asking.call.question != Question::kRenewLease) return leader;
  std::vector<MemberId> connected;
  for (const MemberId id : parts_.raft.config().voters) {
    if (connected_since_ns(id) != 0) connected.push_back(id);
  }
  return connected.empty() ? MemberId() : connected[asking.attempts % connected.size()];
}

void Cluster::try_ask(const std::shared_ptr<Asking>& asking) {
  if (stopped_) return finish_ask(*asking, failed_with(api::Error::kStopped));
  ++asking->attempts;
  const MemberId member = whom_to_ask(*asking);
  if (!member || buggify("server: the leader is asked later")) return ask_again(asking, kAskAfterRefusalNs);
  if (asking->repeatable) ask_again(asking, kAskAfterSilenceNs);
  const auto on_answer = [this, alive = std::weak_ptr<bool>(alive_), asking](const LeaderAnswer& answer) {
    if (alive.expired() || !asking->done) return;
    answer.kind == LeaderAnswer::Kind::kNotLeader ? ask_again(asking, kAskAfterRefusalNs)
                                                  : finish_ask(*asking, answer);
  };
  if (member.value == parts_.membership.self) {
    if (std::exchange(asking->waits_here, true)) return;
    return hooks_.answer(asking->call, [asking, on_answer](const LeaderAnswer& answer) {
      asking->waits_here = false;
      on_answer(answer);
    });
  }
  // The control lane may be stuck behind a large write, and a follower's append lane is idle.
  const plugin::Lane lane = asking->unanswered++ % 2 == 0 ? plugin::Lane::kControl : plugin::Lane::kAppend;
  const auto on_reply = [asking, on_answer](const api::RpcError& error, const plugin::Buffer& reply) {
    --asking->unanswered;
    LeaderAnswer answer;
    if (error.ok() && decode(reply, &answer)) return on_answer(answer);
    on_answer(asking->repeatable ? LeaderAnswer{LeaderAnswer::Kind::kNotLeader, {}, 0, {}}
                                 : failed_with(api::Error::kTimeoutDueToConnectionLost));
  };
  const uint64_t deadline_ns = QUORATE_MUTANT(107) ? now_ns() + kAskAfterSilenceNs : asking->deadline_ns;
  peers_->call_on(lane, member, peer::kAskMethod, encode(asking->call), deadline_ns, on_reply);
}

void Cluster::ask_again(const std::shared_ptr<Asking>& asking, uint64_t pause_ns) {
  Executor& executor = *parts_.runtime.executor;
  executor.cancel(asking->timer);
  asking->timer = executor.at(std::min(now_ns() + pause_ns, asking->deadline_ns),
                              [this, alive = std::weak_ptr<bool>(alive_), asking] {
                                if (alive.expired()) return;
                                asking->timer = 0;
                                now_ns() < asking->deadline_ns
                                    ? try_ask(asking)
                                    : finish_ask(*asking, failed_with(api::Error::kTimeout));
                              });
}

void Cluster::finish_ask(Asking& asking, const LeaderAnswer& answer) {
  parts_.runtime.executor->cancel(std::exchange(asking.timer, 0));
  std::exchange(asking.done, nullptr)(answer);
}

}  // namespace quorate::server
