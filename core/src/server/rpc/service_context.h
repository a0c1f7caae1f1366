// Everything that the handler of an RPC may use. Raft, the log and the links to other members stay behind
// CallRouter, Requests and Admin.
//
// [loop] It only refers to things: the RpcServer owns it, and the classes of the RPC layer. A callback that
// may run after the node is gone is guarded by scope().
#pragma once

#include <functional>
#include <string>

#include "api/ids.h"
#include "quorate/options.h"
#include "quorate/sha256.h"
#include "runtime/scope.h"
#include "server/member/member_env.h"
#include "server/member/raft_storage.h"
#include "server/replication/slow_log.h"
#include "server/rpc/admin.h"
#include "server/rpc/authorizer.h"
#include "server/rpc/call_registry.h"
#include "server/rpc/call_router.h"
#include "server/rpc/call_timing.h"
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
#include "server/state/replicated_state.h"
#include "telemetry/node_metrics.h"
#include "watch/hub.h"

namespace quorate::server {

class Standby;

class ServiceContext {
 public:
  // Writes the node's and the host's metrics.
  using MetricsSource = std::function<void(telemetry::MetricsWriter*)>;
  // What the RpcServer owns.
  struct Rpc {
    const Scope& scope;
    MetricsSource& metrics_source;
    const HeaderWriter& header;
    CallRegistry& calls;
    CallTiming& timing;
    Limits& limits;
    StorageQuota& storage_quota;
    ClientLoad& load;
    PrefixQuotas& quotas;
    LocalReads& local_reads;
    Authorizer& authorizer;
    CallRouter& router;
    Requests& requests;
    WriteAdmission& writes;
    Admin& admin;
    Dispatcher& dispatcher;
    LockCleaner& lock_cleaner;
    StreamRecheck& recheck;
  };
  // What handlers may use of the member.
  struct Member {
    MemberEnv& env;
    ReplicatedState& state;
    const Late<raft::RaftCore>& raft;
    Late<api::IdGenerator>& ids;
    Late<watch::Hub>& hub;
    Standby& standby;
  };

  // Its parts need not be constructed yet.
  ServiceContext(const Rpc& rpc, const Member& member) : rpc_(rpc), member_(member) {}
  ServiceContext(const ServiceContext&) = delete;
  ServiceContext& operator=(const ServiceContext&) = delete;

  Requests& requests() { return rpc_.requests; }
  WriteAdmission& writes() { return rpc_.writes; }
  CallRouter& router() { return rpc_.router; }
  LocalReads& local_reads() { return rpc_.local_reads; }
  Limits& limits() { return rpc_.limits; }
  StorageQuota& storage_quota() { return rpc_.storage_quota; }
  ClientLoad& load() { return rpc_.load; }
  PrefixQuotas& quotas() { return rpc_.quotas; }
  Admin& admin() { return rpc_.admin; }
  Authorizer& authorizer() { return rpc_.authorizer; }
  CallRegistry& calls() { return rpc_.calls; }
  CallTiming& timing() { return rpc_.timing; }
  Dispatcher& dispatcher() { return rpc_.dispatcher; }
  LockCleaner& lock_cleaner() { return rpc_.lock_cleaner; }
  StreamRecheck& recheck() { return rpc_.recheck; }
  Standby& standby() { return member_.standby; }
  const Scope& scope() const { return rpc_.scope; }

  const Runtime& runtime() const;
  const NodeOptions& options() const;
  uint64_t now_ns() const;
  AuthBackend* auth_backend() const;  // may be null
  SlowLog& slow_log();
  telemetry::NodeMetrics& metrics();
  // Empty until it is set.
  const MetricsSource& metrics_source() const { return rpc_.metrics_source; }
  void set_metrics_source(MetricsSource source) { rpc_.metrics_source = std::move(source); }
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
  const HeaderWriter& header() const { return rpc_.header; }
  api::ResponseHeader make_header(int64_t revision) const { return rpc_.header.make(revision, term()); }

  // The error that a client gets for a failed read of the store.
  api::RpcError to_error(mvcc::ReadError error, const std::string& text) const;

 private:
  const Rpc rpc_;
  const Member member_;
};

// The most memory that a decoded request may take beside its bytes: an empty element of two bytes decodes to
// up to a hundred times that.
inline constexpr size_t kMaxDecoded = size_t{8} << 20;

// Decodes a call's request. On an error it ends the call and returns false.
template <typename Request>
bool decode_call(UnaryCall& call, wire::Arena& arena, Request* request, size_t max_bytes = kMaxDecoded) {
  arena.limit_to(max_bytes);
  const wire::DecodeError error =
      wire::decode(request, {call.message().chars(), call.message().size()}, arena);
  if (error == wire::DecodeError::kNone) return true;
  call.finish(api::undecodable_request(wire::text_of(error)));
  return false;
}

}  // namespace quorate::server
