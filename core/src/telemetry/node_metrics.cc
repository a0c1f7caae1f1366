#include "telemetry/node_metrics.h"

namespace quorate::telemetry {
namespace {

using api::MethodId;
using api::MethodKind;

constexpr std::array<std::string_view, RpcMetrics::kCodes> kCodeNames = {
    "OK",       "Canceled",       "Unknown",          "InvalidArgument",   "DeadlineExceeded",
    "NotFound", "AlreadyExists",  "PermissionDenied", "ResourceExhausted", "FailedPrecondition",
    "Aborted",  "OutOfRange",     "Unimplemented",    "Internal",          "Unavailable",
    "DataLoss", "Unauthenticated"};

// Calls visit(counts, method, service, type), the last three as labels.
template <typename Visit>
void for_each_method(const RpcMetrics& rpc, Visit visit) {
  for (const api::Method& method : api::etcd_methods()) {
    const std::string_view type = method.kind == MethodKind::kUnary  ? "unary"
                                  : method.kind == MethodKind::kBidi ? "bidi_stream"
                                                                     : "server_stream";
    visit(rpc.of(method.id), Label{"grpc_method", method.name()}, Label{"grpc_service", method.service()},
          Label{"grpc_type", type});
  }
}

// Every series exists from the start, so that rate() sees a method's first error.
void write_grpc(const RpcMetrics& rpc, MetricsWriter* out) {
  using Method = RpcMetrics::Method;
  const auto counter = [&](std::string_view name, std::string_view help, uint64_t Method::*field) {
    for_each_method(
        rpc, [&](const Method& m, auto... labels) { out->counter(name, help, m.*field, {labels...}); });
  };
  counter("grpc_server_started_total", "Calls that clients began.", &Method::started);
  counter("grpc_server_msg_received_total", "Messages from clients.", &Method::received);
  counter("grpc_server_msg_sent_total", "Messages to clients.", &Method::sent);
  for_each_method(rpc, [&](const Method& m, auto... labels) {
    for (size_t code = 0; code < kCodeNames.size(); ++code)
      out->counter("grpc_server_handled_total", "Calls that ended, by status code.", m.handled[code],
                   {Label{"grpc_code", kCodeNames[code]}, labels...});
  });
  if (!rpc.extensive) return;
  for_each_method(rpc, [&](const Method& m, auto... labels) {
    out->histogram("grpc_server_handling_seconds", "Time from a call's start to its end.", m.handling,
                   {labels...});
  });
}

}  // namespace

void RpcMetrics::on_start(const api::Method& method, std::string_view api_version) {
  ++of(method.id).started;
  count_version(method, api_version);
}

void RpcMetrics::count_version(const api::Method& method, std::string_view api_version) {
  (method.kind == MethodKind::kUnary ? unary_versions : stream_versions)
      .add(api_version.empty() ? "unknown" : api_version);
}

void RpcMetrics::on_end(const api::Method& method, const api::RpcError& result) {
  const auto code = static_cast<size_t>(result.grpc_code);  // may be another member's
  ++of(method.id).handled[code < kCodes ? code : static_cast<size_t>(api::GrpcCode::kUnknown)];
  if (method.id == MethodId::kClusterMemberPromote && !result.ok()) promote_failures.add(result.text);
}

void RpcMetrics::on_unary(const api::Method& method, bool ok, uint64_t took_ns) {
  of(method.id).duration.observe(ok, took_ns);
  if (method.id == MethodId::kKVRange) range_duration.observe(ok, took_ns);
  if (method.id == MethodId::kMaintenanceHash && ok) hash_duration.observe(took_ns);
  if (method.id == MethodId::kMaintenanceHashKV && ok) hash_kv_duration.observe(took_ns);
}

void RpcMetrics::on_refused(std::string_view path, const api::RpcError& error) {
  const api::Method* method = api::find_method(path);
  if (method == nullptr || method->family != api::Family::kEtcd) return;
  ++of(method->id).started;
  on_end(*method, error);
}

void RpcMetrics::on_timed(const api::Method& method, uint64_t took_ns) {
  of(method.id).handling.observe(took_ns);
  if (method.id == MethodId::kMaintenanceSnapshot) backup_duration.observe(took_ns);
}

void RpcMetrics::write(MetricsWriter* out) const {
  write_grpc(*this, out);
  out->counter("etcd_network_client_grpc_received_bytes_total", "Bytes of messages from clients.",
               received_bytes);
  out->counter("etcd_network_client_grpc_sent_bytes_total", "Bytes of messages to clients.", sent_bytes);
  for (const auto& [type, versions] : {std::pair{"unary", &unary_versions}, {"stream", &stream_versions}})
    for (const auto& [version, count] : versions->counts())
      out->counter("etcd_server_client_requests_total", "Calls by the API version that the client states.",
                   count, {{"client_api_version", version}, {"type", type}});
  for (const auto& [name, id] :
       {std::pair{"watch", MethodId::kWatch}, {"lease-keepalive", MethodId::kLeaseKeepAlive}})
    out->counter("etcd_network_server_stream_failures_total", "Streams that ended with their connection.",
                 of(id).broken, {{"API", name}, {"Type", "receive"}});
  for (const api::Method& method : api::etcd_methods()) {
    const std::string_view type = method.duration_label;
    if (type.empty()) continue;
    of(method.id).duration.for_each([&](const Histogram& histogram, Label success) {
      out->histogram("etcd_server_request_duration_seconds", "Time from a request's arrival to its response.",
                     histogram, {success, {"type", type}});
    });
  }
  range_duration.for_each([&](const Histogram& histogram, Label success) {
    out->histogram("etcd_server_range_duration_seconds", "Time to serve a Range.", histogram, {success});
  });
  out->histogram("etcd_mvcc_hash_duration_seconds", "Time to serve a Hash.", hash_duration);
  out->histogram("etcd_mvcc_hash_rev_duration_seconds", "Time to serve a HashKV.", hash_kv_duration);
  out->histogram("etcd_disk_backend_snapshot_duration_seconds", "Time to send a snapshot to a client.",
                 backup_duration);
  out->counter("etcd_server_learner_promote_successes", "Promotions that were requested here and succeeded.",
               of(MethodId::kClusterMemberPromote).handled[0]);
  for (const auto& [reason, count] : promote_failures.counts())
    out->counter("etcd_server_learner_promote_failures", "Promotions that were requested here and failed.",
                 count, {{"Reason", reason}});
}

void StoreMetrics::write(MetricsWriter* out) const {
  out->counter("etcd_mvcc_put_total", "Puts applied.", puts);
  out->counter("etcd_mvcc_delete_total", "Keys deleted.", deletes);
  out->counter("etcd_mvcc_range_total", "Ranges read.", ranges);
  out->gauge("etcd_debugging_mvcc_total_put_size_in_bytes", "Bytes of the keys and values put.", put_bytes);
  out->counter("etcd_debugging_mvcc_db_compaction_keys_total", "Records removed by compaction.",
               compacted_records);
  out->gauge("etcd_debugging_mvcc_db_compaction_last",
             "Unix time at which the last compaction ended; 0: none.",
             last_compaction_unix_ns / 1'000'000'000);
  out->histogram("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
                 "Time for which one compaction batch holds the event loop.", compaction_pause);
  out->histogram("etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
                 "Time of a whole compaction.", compaction_duration);
  out->histogram("etcd_disk_backend_commit_duration_seconds", "Time to write batches to the storage engine.",
                 write_duration);
  out->histogram("etcd_disk_backend_defrag_duration_seconds", "Time of a defragmentation.", defrag_duration);
  out->histogram("quorate_engine_sync_duration_seconds",
                 "Time to make the storage engine's contents durable.", sync_duration);
  out->counter("quorate_cache_hits_total", "Record lookups served from memory.", cache_hits);
  out->counter("quorate_cache_misses_total", "Record lookups that need the storage engine.", cache_misses);
}

}  // namespace quorate::telemetry
