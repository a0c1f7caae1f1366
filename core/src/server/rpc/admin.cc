#include "server/rpc/admin.h"

#include "server/replication/single_member.h"

namespace quorate::server {

MemberId Admin::leader() const { return parts_.raft->leader(); }
Index Admin::commit_index() const { return parts_.raft->commit_index(); }
Index Admin::last_index() const { return parts_.raft->log().last().index; }
uint64_t Admin::disk_size() const {
  return parts_.state.store().disk_size() + parts_.state.store().retained_bytes();
}

std::optional<api::RpcError> Admin::directory_error() const {
  return parts_.appender->directory_error().empty() ? std::nullopt : std::optional(directory_is_gone());
}

bool Admin::is_only_copy_damaged() const {
  return !parts_.status.known_damage().empty() && is_only_voter(*parts_.raft);
}

std::vector<std::string> Admin::disk_errors() const {
  std::vector<std::string> errors = parts_.member_health->disks().errors();
  if (directory_error()) errors.push_back(parts_.appender->directory_error());
  if (parts_.appender->is_full()) errors.emplace_back("the disk of the write-ahead log is full");
  if (parts_.member_health->facts().engine_is_full) errors.emplace_back("the storage engine has no space");
  if (parts_.state.store().engine_state() == mvcc::EngineState::kRecovering)
    errors.push_back("the storage engine storage-" + parts_.env.options.engine_name +
                     " has failed and is being reopened; see the log");
  if (!parts_.status.known_damage().empty())
    errors.push_back("the storage engine has lost data: " + parts_.status.known_damage());
  if (parts_.member_health->lacks_snapshot_space())
    errors.emplace_back("the disk has no room for the snapshot that this member needs");
  return errors;
}

const telemetry::PeerMetrics* Admin::peer_metrics(MemberId member) const {
  const peer::Peers* peers = parts_.cluster->peers();
  return peers == nullptr ? nullptr : peers->metrics(member);
}

void Admin::call_member(MemberId member, std::string_view method, plugin::Buffer request, uint64_t timeout_ns,
                        UniqueFunction<void(const api::RpcError&, plugin::Buffer)> done) {
  peer::Peers* peers = parts_.cluster->peers();
  if (peers == nullptr) return done(api::rpc_error(api::Error::kMemberNotFound), {});
  peers->call(member, method, std::move(request), parts_.env.now_ns() + timeout_ns, std::move(done));
}

bool Admin::stopping() const { return parts_.status.is_stopping(); }
bool Admin::state_is_good() const { return parts_.status.is_state_good(); }
std::optional<api::RpcError> Admin::standby_error() const {
  if (parts_.state.standby.role == StandbyRole::kBroken) return standby_is_broken(parts_.state.standby);
  if (!parts_.state.standby.follows() || parts_.env.can_reach_source()) return std::nullopt;
  return api::RpcError{api::GrpcCode::kUnavailable,
                       "etcdserver: this member belongs to a standby; start it with --standby-of"};
}
bool Admin::is_leader() const { return parts_.raft->is_leader(); }
bool Admin::is_established_leader() const { return parts_.apply_queue->is_established_leader(); }

bool Admin::transfer_leadership(MemberId target, UniqueFunction<void(bool)> done) {
  return parts_.cluster->transfer(target, parts_.env.now_ns() + parts_.env.request_timeout_ns(),
                                  std::move(done), /*is_requested=*/true);
}

size_t Admin::connected_voters(uint64_t since_ns) const { return parts_.cluster->connected_voters(since_ns); }
bool Admin::is_connected(MemberId member) const { return parts_.cluster->connected_since_ns(member) != 0; }

Index Admin::match_index(MemberId member) const {
  const auto& followers = parts_.raft->as_leader()->members;
  if (const auto at = followers.find(member); at != followers.end()) return at->second.match;
  return member.value == parts_.state.membership.self ? last_index() : Index();
}

Index Admin::pending_change() const { return parts_.raft->as_leader()->pending_change; }

raft::Proposed Admin::propose_change(const raft::ConfChange& change, UniqueFunction<void(Outcome&)> done) {
  return parts_.proposals->propose_change(change, std::move(done));
}

}  // namespace quorate::server
