// The Inspect service: sizes by prefix, and the status of any member.
#include "api/messages_inspect.h"
#include "mvcc/usage/tree.h"
#include "peer/methods.h"
#include "server/services/services.h"
#include "telemetry/root_samples.h"
#include "telemetry/select_samples.h"

namespace quorate::server::inspect {
namespace {

using mvcc::UsageQuery;
using plugin::Ref;

constexpr size_t kMaxMetrics = 64;
constexpr size_t kMaxMemberRequestBytes = 16u << 10;  // it travels on the lane of the heartbeats
constexpr uint64_t kMemberTimeoutNs = 2'000'000'000;

api::RpcError invalid(const std::string& text) {
  return {api::GrpcCode::kInvalidArgument, "etcdserver: " + text};
}

std::optional<api::RpcError> check(const api::UsageRequest& request) {
  if (request.prefix.size() > UsageQuery::kMaxNameBytes)
    return invalid("prefix must have at most " + std::to_string(UsageQuery::kMaxNameBytes) + " bytes");
  if (request.delimiter.size() > 1) return invalid("delimiter must be one byte");
  if (request.depth > UsageQuery::kMaxDepth)
    return invalid("depth must be at most " + std::to_string(UsageQuery::kMaxDepth));
  if (request.limit > UsageQuery::kMaxLimit)
    return invalid("limit must be at most " + std::to_string(UsageQuery::kMaxLimit));
  if (request.since_revision < 0) return invalid("since_revision must not be negative");
  return std::nullopt;
}

api::UsageEntry to_message(std::string_view name, bool is_key, const mvcc::UsageSums& sums) {
  return {name, is_key, sums.keys, sums.current_bytes, sums.history_bytes, sums.writes};
}

std::optional<api::RpcError> decode(const plugin::Buffer& message, wire::Arena& arena,
                                    api::MemberRequest* request) {
  if (message.size() > kMaxMemberRequestBytes) return invalid("the names in metrics are too long");
  const wire::DecodeError error = wire::decode(request, {message.chars(), message.size()}, arena);
  if (error != wire::DecodeError::kNone) return api::undecodable_request(wire::text_of(error));
  if (request->metrics.size() > kMaxMetrics)
    return invalid("metrics must have at most " + std::to_string(kMaxMetrics) + " names");
  return std::nullopt;
}

plugin::Buffer describe_self(ServiceContext& context, const api::MemberRequest& request) {
  telemetry::MetricsWriter page;
  if (!request.metrics.empty() && context.metrics_source()) context.metrics_source()(&page);
  const std::vector<std::string_view> names(request.metrics.begin(), request.metrics.end());
  const std::string samples = telemetry::select_samples(page.text(), names);
  const plugin::Buffer status = maintenance::encoded_status(context);
  wire::Writer response;  // a MemberResponse
  response.bytes_field(1, {status.chars(), status.size()});
  response.bytes_field(2, samples);
  return response.take();
}

}  // namespace

void usage(ServiceContext& context, Ref<UnaryCall> call) {
  wire::Arena arena;
  api::UsageRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (const auto error = check(request)) return call->finish(*error);
  UsageQuery query{.prefix = std::string(request.prefix), .since_revision = request.since_revision};
  if (!request.delimiter.empty()) query.delimiter = request.delimiter[0];
  if (request.depth != 0) query.depth = request.depth;
  if (request.limit != 0) query.limit = request.limit;

  call->enter(Step::kStore);
  call->answer_slowly([] {});  // so that it ends if a snapshot replaces the store
  auto wanted = [call] { return !call->ended(); };
  auto respond = [&context, prefix = query.prefix, call = std::move(call)](const mvcc::Usage& found) {
    wire::Arena entries;
    const api::ResponseHeader header = context.make_header(found.revision);
    const api::UsageEntry total = to_message({}, false, found.total);
    api::UsageResponse response{.header = &header, .total = &total};
    for (const mvcc::Usage::Entry& entry : found.entries)
      response.entries.push_back(entries, to_message(entry.name, entry.is_key, entry.sums));
    wire::Repeated<api::QuotaUsage> quotas;
    context.quotas().describe(prefix, entries, &quotas);
    for (const api::QuotaUsage& quota : quotas) {
      // A quota that encloses the prefix has the sums of other keys, too.
      if (quota.prefix.starts_with(prefix) ||
          context.authorizer().would_allow(*call,
                                           wire::encode_to_buffer(api::UsageRequest{.prefix = quota.prefix})))
        response.quotas.push_back(entries, quota);
    }
    call->usage().scanned_keys += found.total.keys;
    call->reply(wire::encode_to_buffer(response));
  };
  context.store().usage(query, std::move(respond), std::move(wanted));
}

void member(ServiceContext& context, Ref<UnaryCall> call) {
  wire::Arena arena;
  api::MemberRequest request;
  if (const auto error = decode(call->message(), arena, &request)) return call->finish(*error);
  if (request.ID == 0 || request.ID == context.membership().self)
    return call->reply(describe_self(context, request));
  if (context.membership().find(request.ID) == nullptr)
    return call->finish(api::rpc_error(api::Error::kMemberNotFound));
  context.admin().call_member(MemberId(request.ID), peer::kInspectMethod, call->message(), kMemberTimeoutNs,
                              [call](const api::RpcError& error, plugin::Buffer response) {
                                if (error.ok()) return call->reply(std::move(response));
                                call->reply(wire::encode_to_buffer(api::MemberResponse{.error = error.text}));
                              });
}

void describe_to_peer(ServiceContext& context, const plugin::Buffer& message,
                      UniqueFunction<void(const api::RpcError&, plugin::Buffer)> respond) {
  wire::Arena arena;
  api::MemberRequest request;
  if (const auto error = decode(message, arena, &request)) return respond(*error, {});
  // A member of an earlier release forwards this request for any user.
  if (std::any_of(request.metrics.begin(), request.metrics.end(), telemetry::is_root_sample))
    return respond(invalid("call that member itself for the names of users and prefixes"), {});
  respond({}, describe_self(context, request));
}

}  // namespace quorate::server::inspect
