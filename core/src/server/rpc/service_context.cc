#include "server/rpc/service_context.h"

#include "server/replication/single_member.h"

namespace quorate::server {

const Runtime& ServiceContext::runtime() const { return member_.env.runtime; }
const NodeOptions& ServiceContext::options() const { return member_.env.options; }
uint64_t ServiceContext::now_ns() const { return member_.env.now_ns(); }
SlowLog& ServiceContext::slow_log() { return member_.env.slow_log; }
telemetry::NodeMetrics& ServiceContext::metrics() { return *member_.env.metrics; }
api::IdGenerator& ServiceContext::ids() { return *member_.ids; }
NewSha256 ServiceContext::new_sha256() const { return member_.env.host.new_sha256; }
mvcc::Store& ServiceContext::store() { return member_.state.store(); }
uint64_t ServiceContext::store_generation() const { return member_.state.generation(); }
lease::Lessor& ServiceContext::lessor() { return member_.state.lessor; }
watch::Hub& ServiceContext::hub() { return *member_.hub; }
const Alarms& ServiceContext::alarms() const { return member_.state.alarms; }
const Membership& ServiceContext::membership() const { return member_.state.membership; }
const auth::AuthStore& ServiceContext::auth() const { return member_.state.auth; }
v2::Store& ServiceContext::v2() { return member_.state.v2; }
AuthBackend* ServiceContext::auth_backend() const { return member_.env.host.auth; }
uint64_t ServiceContext::term() const { return member_.raft->term().value; }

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
      if (!is_only_voter(*member_.raft)) return member_is_repairing();
      return {api::GrpcCode::kDataLoss,
              "etcdserver: " + text + " (storage-" + member_.env.options.engine_name + ")"};
    case mvcc::ReadError::kEngine:
      return {api::GrpcCode::kUnavailable, "etcdserver: " + text};
    case mvcc::ReadError::kStopped:
      return api::rpc_error(api::Error::kStopped);
  }
  return api::untranslated("etcdserver: unknown read error");
}

}  // namespace quorate::server
