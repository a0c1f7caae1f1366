#include "server/rpc/service_context.h"

#include "server/member/replica.h"
#include "server/replication/single_member.h"

namespace quorate::server {

ServiceContext::ServiceContext(Replica& replica, HandlerTable handlers, Standby& standby)
    : scope_(replica.env.runtime.executor),
      replica_(replica),
      standby_(standby),
      calls_(*replica.env.runtime.executor),
      limits_(replica.env),
      storage_quota_({replica.env, replica.state, replica.storage.wal, replica.replication.proposals}),
      load_(replica.env, replica.state, replica.hub),
      quotas_(replica.env, replica.state, replica.replication.member_health),
      local_reads_({replica.state, replica.replication.reads}),
      authorizer_({replica.env, replica.status, replica.state, replica.state.tokens, replica.storage.raft,
                   replica.replication.member_health, replica.replication.cluster,
                   replica.replication.reads}),
      router_({replica.replication.member_health, replica.replication.reads, replica.storage.raft,
               replica.state.membership, replica.state.standby, local_reads_, authorizer_,
               [this](UnaryCall& call) { requests_.admit_next_call(call); }}),
      requests_(replica.env, replica.state.membership, replica.replication, router_),
      admin_({replica.env, replica.status, replica.state, replica.storage.raft, replica.replication.appender,
              replica.replication.member_health, replica.replication.apply_queue,
              replica.replication.proposals, replica.replication.cluster}),
      dispatcher_({replica.env, replica.status, replica.state, replica.storage.raft,
                   replica.replication.member_health, replica.replication.cluster},
                  *this, handlers),
      recheck_(replica.env, replica.state, replica.replication.member_health, calls_) {}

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

}  // namespace quorate::server
