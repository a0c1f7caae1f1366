#include "server/peer_service.h"

#include <algorithm>

#include "peer/methods.h"
#include "server/rpc/relay.h"
#include "server/services/services.h"
#include "server/standby/consent.h"

namespace quorate::server {

Cluster::Hooks PeerService::cluster_hooks() {
  Cluster::Hooks hooks;
  hooks.answer = [this](const AskCall& call, Cluster::Answered done) {
    serve_as_leader(call, std::move(done));
  };
  hooks.on_request = [this](peer::Request& request, peer::Answer& respond) {
    if (request.method == peer::kCallMethod) {
      carry_out(context_, responses_, request, std::move(respond));
    } else if (request.method == peer::kResponseMethod) {
      responses_.on_part_request(request.from, request.message, std::move(respond));
    } else if (request.method == peer::kAuthorizeMethod) {
      give_decision(context_, request, std::move(respond));
    } else if (request.method == peer::kInspectMethod) {
      inspect::describe_to_peer(context_, request.message, std::move(respond));
    } else if (request.method == peer::kLoadMethod) {
      inspect::report_load_to_peer(context_, request.message, std::move(respond));
    } else if (request.method == peer::kConsentMethod) {
      respond({}, standby::consent_response(context_, request.message));
    } else {
      return repair_.on_request(request, respond);
    }
    return true;
  };
  hooks.on_contradicted = [this] { repair_.on_contradicted(); };
  hooks.on_leaderless = [this] {
    context_.calls().finish_if(
        [](const Call& call) {
          return call.method().kind != api::MethodKind::kUnary && call.require_leader();
        },
        api::rpc_error(api::Error::kNoLeader));
  };
  return hooks;
}

void PeerService::serve_as_leader(const AskCall& call, Cluster::Answered done) {
  switch (call.question) {
    case Question::kChangeMembers:
      return cluster::decide_change(context_, call, std::move(done));
    case Question::kSnapshot:
      repair_.on_snapshot_request(MemberId(call.number), call.bytes);
      return done(log_end());
    case Question::kPass:
      extend_log(Index(call.number));
      return done({});
    case Question::kLogEnd:
      return confirm_log_end(std::move(done));
    case Question::kRenewLease:
    case Question::kLeaseTime:
      break;
  }
  leases_->serve(call, std::move(done));
}

LeaderAnswer PeerService::log_end() const {
  const raft::RaftCore& core = *storage_.raft;
  return {LeaderAnswer::Kind::kDone, {}, static_cast<int64_t>(core.term().value), core.log().last().index};
}

// The member that asks may not vote, so it does not count towards the quorum that confirms the read index.
void PeerService::confirm_log_end(Cluster::Answered done) {
  replication_.reads->wait([this, done = std::move(done)](const std::optional<api::RpcError>& error) mutable {
    done(!error && storage_.raft->is_leader() ? log_end()
                                              : LeaderAnswer{LeaderAnswer::Kind::kNotLeader, {}, 0, {}});
  });
}

// Makes the log longer than `index`, or moves it some way there, with entries that change nothing.
void PeerService::extend_log(Index index) {
  constexpr uint64_t kMaxEntries = 10'000;
  const Index last = storage_.raft->log().last().index;
  for (uint64_t n = last > index ? 0 : std::min(index - last, kMaxEntries) + 1; n > 0; --n) {
    if (replication_.proposals->propose(encode_entry(EntryKind::kClusterVersion, kEtcdMinorVersion),
                                        [](Outcome&) {}))
      return;
  }
}

// The member's recovery target has changed, or what it remembers of the others' logs.
void PeerService::store_note(const std::string& note) {
  storage_.metadata.config = note;
  wal::Batch batch;
  batch.metadata = storage_.metadata;
  const bool settled = replication_.stamp->is_copy() && !replication_.vote_guard->is_unchecked_copy();
  storage_.wal->append(std::move(batch), [this, settled](const plugin::Status& status, const wal::Appended&) {
    if (settled && status.ok()) replication_.stamp->adopt();
  });
}

}  // namespace quorate::server
