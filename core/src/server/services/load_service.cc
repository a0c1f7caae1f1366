// Inspect.Load: the heaviest callers and prefixes, summed over all members, or their slow requests.
#include <deque>
#include <memory>
#include <vector>

#include "api/messages_inspect.h"
#include "peer/methods.h"
#include "server/services/services.h"

namespace quorate::server::inspect {
namespace {

// A member always gives this many, because a caller that is light on each may be heavy in the sum.
constexpr uint64_t kMaxLoadEntries = 100;
constexpr uint64_t kDefaultLoadEntries = 20;
constexpr uint64_t kLoadTimeoutNs = 1'000'000'000;

load::Order order_of(const api::LoadRequest& request) { return static_cast<load::Order>(request.order); }

std::optional<api::RpcError> decode_load_request(const plugin::Buffer& message, api::LoadRequest* request) {
  wire::Arena arena;
  const wire::DecodeError error = wire::decode(request, {message.chars(), message.size()}, arena);
  if (error != wire::DecodeError::kNone) return api::undecodable_request(wire::text_of(error));
  if (request->limit > kMaxLoadEntries)
    return api::RpcError{api::GrpcCode::kInvalidArgument,
                         "etcdserver: limit must be at most " + std::to_string(kMaxLoadEntries)};
  if (order_of(*request) < load::Order::kLoad || order_of(*request) > load::Order::kBehind)
    return api::RpcError{api::GrpcCode::kInvalidArgument, "etcdserver: this member does not know that order"};
  return std::nullopt;
}

// Between load::Counts and api::LoadEntry, in either direction.
void copy_counts(const auto& from, auto* to) {
  to->calls = from.calls;
  to->reads = from.reads;
  to->writes = from.writes;
  to->bytes = from.bytes;
  to->scanned_keys = from.scanned_keys;
  to->watches = from.watches;
  to->events = from.events;
  to->lease_grants = from.lease_grants;
  to->time_ns = from.time_ns;
  to->limited = from.limited;
  to->behind = from.behind;
}

// `response` has the fields that are not the report's.
plugin::Buffer encode_report(const load::Report& report, api::LoadResponse response) {
  wire::Arena arena;
  const auto add = [&arena](const std::vector<load::Entry>& entries, wire::Repeated<api::LoadEntry>* out) {
    for (const load::Entry& entry : entries) {
      api::LoadEntry message{entry.caller, entry.is_address, entry.prefix, entry.is_other};
      copy_counts(entry.counts, &message);
      out->push_back(arena, message);
    }
  };
  api::LoadEntry total;
  copy_counts(report.total, &total);
  response.total = &total;
  add(report.callers, &response.callers);
  add(report.prefixes, &response.prefixes);
  return wire::encode_to_buffer(response);
}

load::Report report_of(const api::LoadResponse& response) {
  const auto entries_of = [](const wire::Repeated<api::LoadEntry>& messages) {
    std::vector<load::Entry> entries;
    for (const api::LoadEntry& m : messages) {
      entries.push_back({std::string(m.caller), m.is_address, std::string(m.prefix), m.is_other, {}});
      copy_counts(m, &entries.back().counts);
    }
    return entries;
  };
  load::Report report{.callers = entries_of(response.callers), .prefixes = entries_of(response.prefixes)};
  if (response.total != nullptr) copy_counts(*response.total, &report.total);
  return report;
}

plugin::Buffer encode_slow_requests(ServiceContext& context) {
  wire::Arena arena;
  api::LoadResponse response{.slow = true};
  context.timing().for_each_slow([&](const SlowRequest& slow) {
    api::SlowRequest message{.age_ns = context.now_ns() - slow.ended_ns,
                             .method = slow.method->path,
                             .caller = slow.caller,
                             .is_address = slow.is_address,
                             .key = slow.key,
                             .error = slow.error,
                             .time_ns = slow.steps.total_ns(),
                             .loop_busy_ns = slow.loop_busy_ns,
                             .trace_id = slow.trace_id};
    for (size_t i = 0; i < telemetry::kStepNames.size(); ++i) {
      if (const uint64_t time_ns = slow.steps.times()[i]; time_ns != 0)
        message.steps.push_back(arena, api::RequestStep{telemetry::kStepNames[i].text, time_ns});
    }
    response.slow_requests.push_back(arena, message);
  });
  return wire::encode_to_buffer(response);
}

// This member's part of the response.
plugin::Buffer own_report(ServiceContext& context, const api::LoadRequest& request) {
  if (request.slow) return encode_slow_requests(context);
  load::Report report = context.load().report(order_of(request), request.totals);
  report.keep_heaviest(order_of(request), kMaxLoadEntries);
  return encode_report(report, {});
}

// Collects the members' reports, and responds when the last one has come or failed.
class LoadSurvey {
 public:
  LoadSurvey(plugin::Ref<UnaryCall> call, const api::LoadRequest& request, size_t members)
      : call_(std::move(call)), request_(request), missing_(members) {}

  void add(uint64_t id, const std::string& name, const api::RpcError& error, const plugin::Buffer& response) {
    const std::string_view cause = error.ok() ? take(id, name, response) : std::string_view(error.text);
    if (!error.ok() || !cause.empty())
      gaps_.push_back(arena_, api::LoadGap{id, arena_.copy(name), arena_.copy(cause)});
    count_down();
  }

 private:
  // Returns why the response cannot be used, or nothing.
  std::string_view take(uint64_t id, const std::string& name, const plugin::Buffer& message) {
    wire::Arena& arena = decoded_.emplace_back(kMaxDecoded);
    const plugin::Buffer& bytes = messages_.emplace_back(message);
    api::LoadResponse response;
    if (wire::decode(&response, {bytes.chars(), bytes.size()}, arena) != wire::DecodeError::kNone)
      return "its response is malformed";
    if (request_.slow && !response.slow) return "its release is too old to list them";
    reports_.push_back(report_of(response));
    const std::string_view member_name = arena_.copy(name);
    for (api::SlowRequest request : response.slow_requests) {
      request.member_ID = id;
      request.member_name = member_name;
      slow_requests_.push_back(arena_, request);
    }
    return {};
  }

  void count_down() {
    if (--missing_ != 0 || call_->ended()) return;
    load::Report sum = load::merge(reports_, order_of(request_));
    sum.keep_heaviest(order_of(request_), request_.limit != 0 ? request_.limit : kDefaultLoadEntries);
    ServiceContext& context = call_->context();
    const api::ResponseHeader header = context.make_header(context.store().revision());
    call_->reply(encode_report(sum, {.header = &header,
                                     .window_seconds = request_.totals ? 0 : load::Meter::kWindowSeconds,
                                     .missing = gaps_,
                                     .slow = request_.slow,
                                     .slow_requests = slow_requests_}));
  }

  const plugin::Ref<UnaryCall> call_;
  const api::LoadRequest request_;
  size_t missing_;
  std::vector<load::Report> reports_;
  wire::Arena arena_;
  wire::Repeated<api::LoadGap> gaps_;
  wire::Repeated<api::SlowRequest> slow_requests_;  // they point into the next two
  std::deque<wire::Arena> decoded_;
  std::deque<plugin::Buffer> messages_;
};

}  // namespace

void cluster_load(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  api::LoadRequest request;
  if (const auto error = decode_load_request(call->message(), &request)) return call->finish(*error);
  const Membership& membership = context.membership();
  const MemberInfo* const self = membership.find(membership.self);
  const size_t others = membership.members().size() - (self != nullptr ? 1 : 0);
  const auto survey = std::make_shared<LoadSurvey>(std::move(call), request, others + 1);
  for (const auto& [id, member] : membership.members()) {
    if (id == membership.self) continue;
    context.admin().call_member(
        MemberId(id), peer::kLoadMethod, wire::encode_to_buffer(request), kLoadTimeoutNs,
        [survey, id = id, name = member.name](const api::RpcError& error, const plugin::Buffer& response) {
          survey->add(id, name, error, response);
        });
  }
  survey->add(membership.self, self != nullptr ? self->name : context.options().name, {},
              own_report(context, request));
}

void report_load_to_peer(ServiceContext& context, const plugin::Buffer& message,
                         UniqueFunction<void(const api::RpcError&, plugin::Buffer)> respond) {
  api::LoadRequest request;
  if (const auto error = decode_load_request(message, &request)) return respond(*error, {});
  respond({}, own_report(context, request));
}

}  // namespace quorate::server::inspect
