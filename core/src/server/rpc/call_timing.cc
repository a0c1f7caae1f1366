#include "server/rpc/call_timing.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "base/assert.h"
#include "load/names.h"
#include "server/rpc/service_context.h"
#include "telemetry/tracing/span_exporter.h"

namespace quorate::server {
namespace {

constexpr uint64_t kNoIdleTime = 0;

// A lock waits for other clients, and not for the member.
bool waits_for_clients(const api::Method& method) { return method.work == api::Work::kComposite; }

// `quoratectl top` and `status` wait for a member that is down, and would fill the list that they show.
bool asks_other_members(const api::Method& method) {
  return method.id == api::MethodId::kInspectLoad || method.id == api::MethodId::kInspectMember;
}

}  // namespace

struct CallTiming::Tracer {
  explicit Tracer(const MemberEnv& env)
      : sampler(env.options.tracing.sampling_rate, *env.runtime.random),
        exporter(env.runtime, *env.host.collector, env.options.tracing) {}

  telemetry::Sampler sampler;
  telemetry::SpanExporter exporter;
};

CallTiming::CallTiming(MemberEnv& env)
    : env_(env),
      loop_idle_ns_(env.host.loop_idle_ns != nullptr ? env.host.loop_idle_ns : &kNoIdleTime),
      tracer_(env.host.collector != nullptr && !env.options.tracing.url.empty()
                  ? std::make_unique<Tracer>(env)
                  : nullptr) {}

CallTiming::~CallTiming() = default;

std::unique_ptr<telemetry::SpanIds> CallTiming::sample(const plugin::CallInfo& info) {
  std::string_view traceparent;
  for (const plugin::Header& header : info.metadata) {
    if (traceparent.empty() && std::string_view(header.name.chars(), header.name.size) == "traceparent")
      traceparent = {header.value.chars(), header.value.size};
  }
  const std::optional<telemetry::SpanIds> ids = tracer_->sampler.sample(traceparent);
  return ids ? std::make_unique<telemetry::SpanIds>(*ids) : nullptr;
}

uint64_t CallTiming::on_end(const Ended& ended) {
  const telemetry::Steps& steps = ended.steps;
  QUORATE_ASSERT(std::reduce(steps.times().begin(), steps.times().end()) == steps.total_ns(),
                 "the steps of a call add up to its time");
  // A call that is made or proxied for a client is within that client's call.
  if (ended.call.caller().origin == Caller::Origin::kClient && !waits_for_clients(ended.call.method())) {
    // Every call comes here, and a signed number is converted in one instruction.
#pragma GCC unroll 16
    for (size_t i = 0; i < total_ns_.size(); ++i)
      total_ns_[i] += static_cast<double>(static_cast<int64_t>(steps.times()[i]));
  }
  const uint64_t took_ns = steps.total_ns() - steps.of(telemetry::Step::kLimit);
  if (env_.slow_log.may_be_slow(steps.total_ns())) report_slow(ended, took_ns);
  if (ended.span != nullptr) export_span(ended);
  return took_ns;
}

uint64_t CallTiming::loop_busy_ns(const Ended& ended) const {
  if (env_.host.loop_idle_ns == nullptr) return 0;
  const uint64_t total_ns = ended.steps.total_ns();
  return total_ns - std::min(total_ns, loop_idle_ns() - ended.loop_idle_ns);
}

void CallTiming::report_slow(const Ended& ended, uint64_t took_ns) {
  UnaryCall& call = ended.call;
  const std::string_view user = user_of(call.caller());
  const uint64_t busy_ns = loop_busy_ns(ended);
  std::string trace_id = ended.span != nullptr ? telemetry::trace_id_text(ended.span->trace) : "";
  env_.slow_log.unary({call.method(), call.message(), ended.response, call.remote_address(), user, took_ns,
                       ended.steps, busy_ns, trace_id});
  if (!env_.slow_log.is_slow_unary(ended.steps.total_ns()) || waits_for_clients(call.method()) ||
      asks_other_members(call.method()))
    return;

  const bool is_slow = env_.slow_log.is_slow_unary(took_ns);
  std::deque<SlowRequest>& kept = is_slow ? slow_ : limited_;
  if (kept.size() == (is_slow ? kMaxSlow : kMaxLimited)) kept.pop_front();
  const std::string_view caller = user.empty() ? load::without_port(call.remote()) : user;
  // A call that its client has ended has only a code.
  const std::string_view error = ended.result.ok() || !ended.result.text.empty()
                                     ? std::string_view(ended.result.text)
                                     : api::name_of(ended.result.grpc_code);
  kept.push_back({.method = &call.method(),
                  .caller = std::string(caller.substr(0, load::kMaxCallerBytes)),
                  .is_address = user.empty(),
                  .key = std::string(call.usage().key.substr(0, kMaxTextBytes)),
                  .error = std::string(error.substr(0, kMaxTextBytes)),
                  .trace_id = std::move(trace_id),
                  .ended_ns = env_.now_ns(),
                  .loop_busy_ns = busy_ns,
                  .steps = ended.steps});
}

void CallTiming::export_span(const Ended& ended) {
  const uint64_t now_unix_ns = env_.runtime.executor->clock().unix_ns();
  tracer_->exporter.add({.ids = *ended.span,
                         .method = ended.call.method().path.substr(1),
                         .code = ended.result.grpc_code,
                         .start_unix_ns = now_unix_ns - ended.steps.total_ns(),
                         .end_unix_ns = now_unix_ns,
                         .steps = ended.steps.times(),
                         .loop_busy_ns = loop_busy_ns(ended)});
}

void CallTiming::write_metrics(telemetry::MetricsWriter* out) const {
  for (size_t i = 0; i < total_ns_.size(); ++i) {
    out->counter("quorate_call_step_seconds_total",
                 "The time that clients' unary calls have spent in a step.", total_ns_[i] / 1e9,
                 {{"step", telemetry::kStepNames[i].label}});
  }
  if (!is_tracing()) return;
  for (const auto& [result, count] :
       {std::pair{"exported", tracer_->exporter.exported()}, {"dropped", tracer_->exporter.dropped()}})
    out->counter("quorate_trace_spans_total", "Spans that the collector has accepted, or that were dropped.",
                 count, {{"result", result}});
}

void CallTiming::close() {
  if (is_tracing()) tracer_->exporter.close();
}

}  // namespace quorate::server
