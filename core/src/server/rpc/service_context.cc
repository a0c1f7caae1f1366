// ServiceContext and Admin: the narrow views of the Replica that handlers get.
#include "server/rpc/service_context.h"

#include "server/member/replica.h"
#include "server/replication/single_member.h"

namespace quorate::server {
namespace {

bool has_run(const MemberInfo& info) { return !info.client_urls.empty() || !info.node_id.empty(); }

}  // namespace

ServiceContext::ServiceContext(Replica& replica, HandlerTable handlers, Standby& standby)
    : scope_(replica.env.runtime.executor),
      replica_(replica),
      standby_(standby),
      calls_(*replica.env.runtime.executor),
      limits_(replica),
      storage_quota_(replica),
      load_(replica),
      quotas_(replica),
      local_reads_({replica.state, replica.replication.reads}),
      authorizer_(replica),
      router_({replica.replication.member_health, replica.replication.reads, replica.storage.raft,
               replica.state.membership, replica.state.standby, local_reads_, authorizer_,
               [this](UnaryCall& call) { requests_.admit_next_call(call); }}),
      requests_(replica, router_),
      admin_(replica),
      dispatcher_(replica, *this, handlers) {}

const Runtime& ServiceContext::runtime() const { return replica_.env.runtime; }
const NodeOptions& ServiceContext::options() const { return replica_.env.options; }
uint64_t ServiceContext::now_ns() const { return replica_.env.now_ns(); }
SlowLog& ServiceContext::slow_log() { return replica_.env.slow_log; }
telemetry::NodeMetrics& ServiceContext::metrics() { return *replica_.env.metrics; }
api::IdGenerator& ServiceContext::ids() { return *replica_.storage.ids; }
NewSha256 ServiceContext::new_sha256() const { return replica_.env.host.new_sha256; }
mvcc::Store& ServiceContext::store() { return replica_.state.store(); }
uint64_t ServiceContext::store_generation() const { return replica_.state.generation(); }
lease::Lessor& ServiceContext::lessor() { return replica_.state.lessor; }
watch::Hub& ServiceContext::hub() { return *replica_.hub; }
const Alarms& ServiceContext::alarms() const { return replica_.state.alarms; }
const Membership& ServiceContext::membership() const { return replica_.state.membership; }
const auth::AuthStore& ServiceContext::auth() const { return replica_.state.auth; }
v2::Store& ServiceContext::v2() { return replica_.state.v2; }
AuthBackend* ServiceContext::auth_backend() const { return replica_.env.host.auth; }
uint64_t ServiceContext::term() const { return replica_.storage.raft->term().value; }

void ServiceContext::init_header() {
  header_ = HeaderWriter(replica_.state.membership.cluster_id, replica_.state.membership.self);
}

api::RpcError ServiceContext::to_error(mvcc::ReadError error, const std::string& text) const {
  switch (error) {
    case mvcc::ReadError::kNone:
      return {};
    case mvcc::ReadError::kCompacted:
      return api::rpc_error(api::Error::kCompacted);
    case mvcc::ReadError::kFuture:
      return api::rpc_error(api::Error::kFutureRev);
    case mvcc::ReadError::kCorrupt:
      // In a cluster the read has started a repair, and the other members have the record.
      if (!is_only_voter(*replica_.storage.raft)) return member_is_repairing();
      return {api::GrpcCode::kDataLoss,
              "etcdserver: " + text + " (storage-" + replica_.env.options.engine_name + ")"};
    case mvcc::ReadError::kEngine:
      return {api::GrpcCode::kUnavailable, "etcdserver: " + text};
    case mvcc::ReadError::kStopped:
      return api::rpc_error(api::Error::kStopped);
  }
  return api::untranslated("etcdserver: unknown read error");
}

// ---- Admin

MemberId Admin::leader() const { return replica_.storage.raft->leader(); }
Index Admin::commit_index() const { return replica_.storage.raft->commit_index(); }
Index Admin::last_index() const { return replica_.storage.raft->log().last().index; }
uint64_t Admin::disk_size() const {
  return replica_.state.store().disk_size() + replica_.state.store().retained_bytes();
}

std::optional<api::RpcError> Admin::directory_error() const {
  return replica_.replication.appender->directory_error().empty() ? std::nullopt
                                                                  : std::optional(directory_is_gone());
}

bool Admin::is_only_copy_damaged() const {
  return !replica_.status.known_damage().empty() && is_only_voter(*replica_.storage.raft);
}

std::vector<std::string> Admin::disk_errors() const {
  std::vector<std::string> errors = replica_.replication.member_health->disks().errors();
  if (directory_error()) errors.push_back(replica_.replication.appender->directory_error());
  if (replica_.replication.appender->is_full())
    errors.emplace_back("the disk of the write-ahead log is full");
  if (replica_.replication.member_health->facts().engine_is_full)
    errors.emplace_back("the storage engine has no space");
  if (replica_.state.store().engine_state() == mvcc::EngineState::kRecovering)
    errors.push_back("the storage engine storage-" + replica_.env.options.engine_name +
                     " has failed and is being reopened; see the log");
  if (!replica_.status.known_damage().empty())
    errors.push_back("the storage engine has lost data: " + replica_.status.known_damage());
  if (replica_.replication.member_health->lacks_snapshot_space())
    errors.emplace_back("the disk has no room for the snapshot that this member needs");
  return errors;
}

std::optional<api::RpcError> Admin::require_protocol(uint32_t version, std::string_view feature) const {
  // From its first use on, older members are refused when they connect.
  if (replica_.state.required_protocol() >= version) return std::nullopt;
  for (const auto& [id, info] : replica_.state.membership.members()) {
    const uint32_t spoken = id == replica_.state.membership.self
                                ? replica_.env.newest_protocol
                                : replica_.replication.cluster->protocol_of(MemberId(id));
    // One that has never run is refused when it connects, should it be older.
    if (spoken >= version || (spoken == 0 && !has_run(info))) continue;
    std::string text = "etcdserver: ";
    text.append(feature).append(" need all members to be upgraded, and member ").append(api::to_hex(id));
    if (!info.name.empty()) text.append(" (").append(info.name).append(")");
    text +=
        spoken == 0 ? " has not been reached; start it or remove it" : " runs an older release; upgrade it";
    return api::RpcError{api::GrpcCode::kFailedPrecondition, std::move(text)};
  }
  return std::nullopt;
}

bool Admin::may_have_member_before_0_5() const {
  Cluster& cluster = *replica_.replication.cluster;
  for (const auto& [id, info] : replica_.state.membership.members()) {
    if (id == replica_.state.membership.self) continue;
    const MemberId member(id);
    if (const uint32_t spoken = cluster.protocol_of(member); spoken != 0) {
      // 0.5.0 kept the protocol's version, and is the first to announce that it verifies digests.
      if (spoken < peer::kStandbyVersion || !cluster.verifies_digest(member)) return true;
    } else if (has_run(info) && (cluster.peers() == nullptr || !cluster.peers()->is_down(member))) {
      return true;
    }
  }
  return false;
}

const telemetry::PeerMetrics* Admin::peer_metrics(MemberId member) const {
  const peer::Peers* peers = replica_.replication.cluster->peers();
  return peers == nullptr ? nullptr : peers->metrics(member);
}

void Admin::call_member(MemberId member, std::string_view method, plugin::Buffer request, uint64_t timeout_ns,
                        UniqueFunction<void(const api::RpcError&, plugin::Buffer)> done) {
  peer::Peers* peers = replica_.replication.cluster->peers();
  if (peers == nullptr) return done(api::rpc_error(api::Error::kMemberNotFound), {});
  peers->call(member, method, std::move(request), replica_.env.now_ns() + timeout_ns, std::move(done));
}

bool Admin::stopping() const { return replica_.status.is_stopping(); }
bool Admin::state_is_good() const { return replica_.status.is_state_good(); }
std::optional<api::RpcError> Admin::standby_error() const {
  if (replica_.state.standby.role == StandbyRole::kBroken) return standby_is_broken(replica_.state.standby);
  if (!replica_.state.standby.follows() || replica_.env.can_reach_source()) return std::nullopt;
  return api::RpcError{api::GrpcCode::kUnavailable,
                       "etcdserver: this member belongs to a standby; start it with --standby-of"};
}
bool Admin::is_leader() const { return replica_.storage.raft->is_leader(); }
bool Admin::is_established_leader() const {
  return replica_.replication.apply_queue->is_established_leader();
}

bool Admin::transfer_leadership(MemberId target, UniqueFunction<void(bool)> done) {
  return replica_.replication.cluster->transfer(target,
                                                replica_.env.now_ns() + replica_.env.request_timeout_ns(),
                                                std::move(done), /*is_requested=*/true);
}

size_t Admin::connected_voters(uint64_t since_ns) const {
  return replica_.replication.cluster->connected_voters(since_ns);
}
bool Admin::is_connected(MemberId member) const {
  return replica_.replication.cluster->connected_since_ns(member) != 0;
}

Index Admin::match_index(MemberId member) const {
  const auto& followers = replica_.storage.raft->as_leader()->members;
  if (const auto at = followers.find(member); at != followers.end()) return at->second.match;
  return member.value == replica_.state.membership.self ? last_index() : Index();
}

Index Admin::pending_change() const { return replica_.storage.raft->as_leader()->pending_change; }

raft::Proposed Admin::propose_change(const raft::ConfChange& change, UniqueFunction<void(Outcome&)> done) {
  return replica_.replication.proposals->propose_change(change, std::move(done));
}

}  // namespace quorate::server
