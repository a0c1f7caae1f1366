#include "server/replication/slow_log.h"

#include <vector>

#include "api/messages.h"
#include "auth/identity.h"
#include "base/time_text.h"
#include "quorate/plugin/bytes.h"
#include "server/state/entry.h"
#include "server/state/entry_kinds.h"
#include "server/state/txn.h"
#include "telemetry/log.h"
#include "wire/codec.h"
#include "wire/reader.h"
#include "wire/text.h"

namespace quorate::server {
namespace {

using api::MethodId;

// A request in short, without values. What does not decode is not shown.
std::string summary(const wire::MessageTable& table, void* message, std::string_view bytes,
                    wire::Arena& arena) {
  if (wire::merge(table, message, bytes, arena) != wire::DecodeError::kNone) return {};
  return wire::to_text(table, message, {.sizes_only = true});
}
template <typename Request>
std::string summary(std::string_view bytes) {
  wire::Arena arena;
  Request request;
  return summary(Request::kTable, &request, bytes, arena);
}

// What a response says about itself: how often a field occurs, and the value of a number.
struct ResponseFields {
  int64_t count = 0;
  int64_t value = 0;
};
ResponseFields look(const Answer* response, uint32_t counted, uint32_t valued) {
  ResponseFields out;
  if (response == nullptr) return out;
  wire::FieldReader fields(as_text(response->bytes));
  while (fields.next()) {
    if (fields.number() == counted) ++out.count;
    if (fields.number() == valued && fields.is_varint()) out.value = static_cast<int64_t>(fields.varint());
  }
  return out;
}

// How many operations a transaction had in the branch that was taken, and their size.
void measure_branch(const plugin::Buffer& request, bool succeeded, int64_t* count, int64_t* size) {
  wire::FieldReader fields(as_text(request));
  while (fields.next()) {
    if (fields.number() != (succeeded ? 2u : 3u) || !fields.is_bytes()) continue;
    ++*count;
    *size += static_cast<int64_t>(fields.bytes().size());
  }
}

constexpr std::string_view kTookTooLong = "apply request took too long";

// As an array of strings, like the field `steps` of etcd's traces.
LogField steps_field(const telemetry::Steps& steps) {
  std::vector<std::string> texts;
  for (size_t i = 0; i < steps.times().size(); ++i) {
    if (steps.times()[i] != 0)
      texts.push_back(std::string(telemetry::kStepNames[i].text) + ": " + go_duration(steps.times()[i]));
  }
  return {"steps", texts};
}

}  // namespace

void SlowLog::slow_unary(const TimedCall& call) {
  const plugin::Buffer& request = call.request;
  const Answer* const response = call.response;
  int64_t request_count = 0, response_count = 0;
  auto request_size = static_cast<int64_t>(request.size());
  int64_t response_size = response == nullptr ? 0 : static_cast<int64_t>(response->size);
  std::string content;
  switch (call.method.id) {
    case MethodId::kKVRange:
      content = summary<api::RangeRequest>(as_text(request));
      response_count = look(response, 2, 4).value;
      break;
    case MethodId::kKVPut:
      content = summary<api::PutRequest>(as_text(request));
      request_count = 1;
      break;
    case MethodId::kKVDeleteRange:
      content = summary<api::DeleteRangeRequest>(as_text(request));
      response_count = look(response, 3, 2).value;
      break;
    case MethodId::kKVTxn:
      request_size = 0;
      if (response == nullptr) break;
      content = summary<api::TxnRequest>(as_text(request));
      measure_branch(request, look(response, 3, 2).value != 0, &request_count, &request_size);
      break;
    default:
      request_count = request_size = response_count = response_size = -1;
  }
  log_warn(&log_, "request stats",
           {{"start time", utc_time_of_ns(wall_.unix_ns() - call.steps.total_ns(), 6)},
            {"time spent", go_duration(call.took_ns)},
            {"remote", std::string_view(call.remote.chars(), call.remote.size)},
            {"response type", call.method.path},
            {"request count", request_count},
            {"request size", request_size},
            {"response count", response_count},
            {"response size", response_size},
            {"request content", content},
            LogField::if_present("user", call.user),
            steps_field(call.steps),
            {"loop busy", go_duration(call.loop_busy_ns)},
            LogField::if_present("trace-id", call.trace_id)});
}

void SlowLog::slow_read(const TimedCall& call) {
  const plugin::Buffer& request = call.request;
  const Answer* const response = call.response;
  auto size = [&] { return " size:" + std::to_string(response->size); };
  if (call.method.id == MethodId::kKVRange) {
    const int64_t count = look(response, 2, 4).count + (response == nullptr ? 0 : response->records);
    read_took_too_long(call, "read-only range ", summary<api::RangeRequest>(as_text(request)),
                       response == nullptr ? "" : "range_response_count:" + std::to_string(count) + size());
  } else if (call.method.id == MethodId::kKVTxn) {
    // A request that failed may have been refused for the memory that its decoding takes.
    constexpr size_t kMaxDecodedIfFailed = 256u << 10;
    wire::Arena arena(response == nullptr ? kMaxDecodedIfFailed : wire::Arena::kDefaultLimit);
    api::TxnRequest txn;
    if (wire::decode(&txn, as_text(request), arena) != wire::DecodeError::kNone || !is_read_only(txn)) return;
    const size_t count = look(response, 3, 2).value != 0 ? txn.success.size() : txn.failure.size();
    read_took_too_long(call, "read-only txn ", wire::to_text(txn, {.sizes_only = true}),
                       response == nullptr ? "" : "responses:" + std::to_string(count) + size());
  }
}

void SlowLog::read_took_too_long(const TimedCall& call, std::string_view prefix, std::string_view request,
                                 std::string_view response) {
  log_warn(&log_, kTookTooLong,
           {{"took", go_duration(call.took_ns)},
            {"expected-duration", go_duration(apply_ns_)},
            {"prefix", prefix},
            {"request", request},
            {"response", response},
            LogField::if_present("user", call.user),
            steps_field(call.steps),
            {"loop busy", go_duration(call.loop_busy_ns)},
            LogField::if_present("trace-id", call.trace_id)});
}

void SlowLog::slow_apply(uint64_t took, const plugin::Buffer& entry,
                         const std::optional<api::RpcError>& error) {
  std::string request = "malformed";
  auth::Identity identity;
  if (auto decoded = decode_entry(entry)) {
    if (!auth::decode_identity(decoded->identity, &identity)) identity = {};
    request = info_of(decoded->kind).log_name;
    const std::pair<EntryKind, std::string (*)(std::string_view)> summaries[] = {
        {EntryKind::kPut, summary<api::PutRequest>},
        {EntryKind::kDeleteRange, summary<api::DeleteRangeRequest>},
        {EntryKind::kTxn, summary<api::TxnRequest>},
        {EntryKind::kCompaction, summary<api::CompactionRequest>},
        {EntryKind::kLeaseGrant, summary<api::LeaseGrantRequest>},
        {EntryKind::kLeaseRevoke, summary<api::LeaseRevokeRequest>},
        {EntryKind::kAlarm, summary<api::AlarmRequest>},
    };
    for (const auto& [kind, summarize] : summaries) {
      if (kind == decoded->kind) request += ":{" + summarize(decoded->request) + "}";
    }
  }
  log_warn(&log_, kTookTooLong,
           {{"took", go_duration(took)},
            {"expected-duration", go_duration(apply_ns_)},
            {"prefix", ""},
            {"request", request},
            {"response", ""},
            LogField::if_present("error", error ? error->text : ""),
            LogField::if_present("user", identity.principal.name)});
}

}  // namespace quorate::server
