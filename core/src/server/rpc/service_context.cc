#include "server/rpc/service_context.h"

#include "server/replication/single_member.h"

namespace quorate::server {

ServiceContext::ServiceContext(MemberEnv& env, const MemberStatus& status, ReplicatedState& state,
                               RaftStorage& storage, Replication& replication, Late<watch::Hub>& hub,
                               HandlerTable handlers, Standby& standby)
    : scope_(env.runtime.executor),
      env_(env),
      state_(state),
      storage_(storage),
      hub_(hub),
      standby_(standby),
      calls_(*env.runtime.executor),
      limits_(env),
      storage_quota_({env, state, storage.wal, replication.proposals}),
      load_(env, state, hub),
      quotas_(env, state, replication.member_health),
      local_reads_({state, replication.reads}),
      authorizer_({env, status, state, state.tokens, storage.raft, replication.member_health,
                   replication.cluster, replication.reads}),
      router_({replication.member_health, replication.reads, storage.raft, state.membership, state.standby,
               local_reads_, authorizer_, [this](UnaryCall& call) { requests_.admit_next_call(call); }}),
      requests_(env, state.membership, replication, router_),
      admin_({env, status, state, storage.raft, replication.appender, replication.member_health,
              replication.apply_queue, replication.proposals, replication.cluster}),
      dispatcher_({env, status, state, storage.raft, replication.member_health, replication.cluster}, *this,
                  handlers),
      recheck_(env, state, replication.member_health, calls_) {}

const Runtime& ServiceContext::runtime() const { return env_.runtime; }
const NodeOptions& ServiceContext::options() const { return env_.options; }
uint64_t ServiceContext::now_ns() const { return env_.now_ns(); }
SlowLog& ServiceContext::slow_log() { return env_.slow_log; }
telemetry::NodeMetrics& ServiceContext::metrics() { return *env_.metrics; }
api::IdGenerator& ServiceContext::ids() { return *storage_.ids; }
NewSha256 ServiceContext::new_sha256() const { return env_.host.new_sha256; }
mvcc::Store& ServiceContext::store() { return state_.store(); }
uint64_t ServiceContext::store_generation() const { return state_.generation(); }
lease::Lessor& ServiceContext::lessor() { return state_.lessor; }
watch::Hub& ServiceContext::hub() { return *hub_; }
const Alarms& ServiceContext::alarms() const { return state_.alarms; }
const Membership& ServiceContext::membership() const { return state_.membership; }
const auth::AuthStore& ServiceContext::auth() const { return state_.auth; }
v2::Store& ServiceContext::v2() { return state_.v2; }
AuthBackend* ServiceContext::auth_backend() const { return env_.host.auth; }
uint64_t ServiceContext::term() const { return storage_.raft->term().value; }

void ServiceContext::init_header() {
  header_ = HeaderWriter(state_.membership.cluster_id, state_.membership.self);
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
      if (!is_only_voter(*storage_.raft)) return member_is_repairing();
      return {api::GrpcCode::kDataLoss,
              "etcdserver: " + text + " (storage-" + env_.options.engine_name + ")"};
    case mvcc::ReadError::kEngine:
      return {api::GrpcCode::kUnavailable, "etcdserver: " + text};
    case mvcc::ReadError::kStopped:
      return api::rpc_error(api::Error::kStopped);
  }
  return api::untranslated("etcdserver: unknown read error");
}

}  // namespace quorate::server
