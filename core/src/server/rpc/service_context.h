// Everything that the handler of an RPC may use. Raft, the log and the links to other members stay behind
// CallRouter, Requests and Admin.
//
// [loop] Owned by the Server. A callback that may run after the node is gone is guarded by scope().
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "api/ids.h"
#include "quorate/options.h"
#include "quorate/sha256.h"
#include "runtime/scope.h"
#include "server/member/raft_storage.h"
#include "server/member/replication.h"
#include "server/replication/slow_log.h"
#include "server/rpc/admin.h"
#include "server/rpc/authorizer.h"
#include "server/rpc/call_registry.h"
#include "server/rpc/call_router.h"
#include "server/rpc/client_load.h"
#include "server/rpc/dispatcher.h"
#include "server/rpc/limits.h"
#include "server/rpc/lock_cleaner.h"
#include "server/rpc/prefix_quotas.h"
#include "server/rpc/reply.h"
#include "server/rpc/requests.h"
#include "server/rpc/storage_quota.h"
#include "server/rpc/stream_recheck.h"
#include "server/rpc/write_admission.h"
#include "telemetry/node_metrics.h"
#include "watch/hub.h"

namespace quorate::server {

class Standby;

class ServiceContext {
 public:
  ServiceContext(MemberEnv& env, const MemberStatus& status, ReplicatedState& state, RaftStorage& storage,
                 Replication& replication, Late<watch::Hub>& hub, HandlerTable handlers, Standby& standby);
  ServiceContext(const ServiceContext&) = delete;
  ServiceContext& operator=(const ServiceContext&) = delete;

  Requests& requests() { return requests_; }
  WriteAdmission& writes() { return writes_; }
  CallRouter& router() { return router_; }
  LocalReads& local_reads() { return local_reads_; }
  Limits& limits() { return limits_; }
  StorageQuota& storage_quota() { return storage_quota_; }
  ClientLoad& load() { return load_; }
  PrefixQuotas& quotas() { return quotas_; }
  Admin& admin() { return admin_; }
  Authorizer& authorizer() { return authorizer_; }
  CallRegistry& calls() { return calls_; }
  Dispatcher& dispatcher() { return dispatcher_; }
  LockCleaner& lock_cleaner() { return lock_cleaner_; }
  StreamRecheck& recheck() { return recheck_; }
  Standby& standby() { return standby_; }
  const Scope& scope() const { return scope_; }

  const Runtime& runtime() const;
  const NodeOptions& options() const;
  uint64_t now_ns() const;
  AuthBackend* auth_backend() const;  // may be null
  SlowLog& slow_log();
  telemetry::NodeMetrics& metrics();
  // Writes the node's and the host's metrics. Empty until it is set.
  using MetricsSource = std::function<void(telemetry::MetricsWriter*)>;
  const MetricsSource& metrics_source() const { return metrics_source_; }
  void set_metrics_source(MetricsSource source) { metrics_source_ = std::move(source); }
  api::IdGenerator& ids();
  NewSha256 new_sha256() const;  // may be null

  // ---- The replicated state, as far as it is applied. A snapshot replaces the store: fetch it on each use.
  mvcc::Store& store();
  // Rises whenever the store is replaced.
  uint64_t store_generation() const;
  lease::Lessor& lessor();
  watch::Hub& hub();
  const Alarms& alarms() const;
  const Membership& membership() const;
  const auth::AuthStore& auth() const;
  v2::Store& v2();

  // ---- Response headers
  uint64_t term() const;
  const HeaderWriter& header() const { return header_; }
  api::ResponseHeader make_header(int64_t revision) const { return header_.make(revision, term()); }
  // For the Server, once the ids of the cluster and the member are known.
  void init_header();

  // What a client is told about a failed read of the store.
  api::RpcError to_error(mvcc::ReadError error, const std::string& text) const;

 private:
  const Scope scope_;
  MemberEnv& env_;
  ReplicatedState& state_;
  RaftStorage& storage_;
  Late<watch::Hub>& hub_;
  Standby& standby_;
  MetricsSource metrics_source_;
  HeaderWriter header_;
  CallRegistry calls_;
  Limits limits_;
  StorageQuota storage_quota_;
  ClientLoad load_;
  PrefixQuotas quotas_;
  LocalReads local_reads_;
  Authorizer authorizer_;
  CallRouter router_;
  Requests requests_;
  WriteAdmission writes_{*this};
  Admin admin_;
  Dispatcher dispatcher_;
  LockCleaner lock_cleaner_{*this};
  StreamRecheck recheck_;
};

// The most memory that a decoded request may take beside its bytes: an empty element of two bytes decodes to
// up to a hundred times that.
inline constexpr size_t kMostDecoded = size_t{8} << 20;

// Decodes a call's request. On an error it ends the call and returns false.
template <typename Request>
bool decode_call(UnaryCall& call, wire::Arena& arena, Request* request, size_t max_bytes = kMostDecoded) {
  arena.limit_to(max_bytes);
  const wire::DecodeError error =
      wire::decode(request, {call.message().chars(), call.message().size()}, arena);
  if (error == wire::DecodeError::kNone) return true;
  call.finish(api::undecodable_request(wire::text_of(error)));
  return false;
}

}  // namespace quorate::server
