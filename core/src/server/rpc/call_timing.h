// Reports where unary calls have spent their time: in the log, in a metric, in the list of the latest slow
// requests, and in traces (docs/adr/0064-steps-of-a-call.md).
//
// [loop] Borrows the member's environment. A call that is neither slow nor sampled allocates nothing here.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>

#include "server/member/member_env.h"
#include "server/rpc/call.h"
#include "telemetry/steps.h"

namespace quorate::server {

struct SlowRequest {
  const api::Method* method = nullptr;
  std::string caller;  // as `quoratectl top` names it
  bool is_address = false;
  std::string key;       // the first that the request names
  std::string error;     // empty: it has succeeded
  std::string trace_id;  // empty: it was not sampled
  uint64_t ended_ns = 0;
  uint64_t loop_busy_ns = 0;
  telemetry::Steps steps;
};

class CallTiming {
 public:
  // Requests that were slow only through their caller's limit are kept apart, so that a flood of them does
  // not displace the others.
  static constexpr size_t kMaxSlow = 100, kMaxLimited = 10;
  static constexpr size_t kMaxTextBytes = 256;  // of a key or an error

  explicit CallTiming(MemberEnv& env);
  ~CallTiming();

  // How long the event loop has slept since it began.
  uint64_t loop_idle_ns() const { return *loop_idle_ns_; }
  bool is_tracing() const { return tracer_ != nullptr; }
  // Returns null for a call that is not sampled. REQUIRES: is_tracing().
  std::unique_ptr<telemetry::SpanIds> sample(const plugin::CallInfo& info);

  struct Ended {
    UnaryCall& call;
    const telemetry::Steps& steps;
    uint64_t loop_idle_ns;           // when its request arrived
    const telemetry::SpanIds* span;  // null: it is not sampled
    const Answer* response;          // null: it has failed
    const api::RpcError& result;
  };
  // Returns the call's time without the delays of its caller's limits, which are no slowness of the member.
  uint64_t on_end(const Ended& ended);

  // Calls `visit(const SlowRequest&)` for each one that is kept.
  template <typename Visit>
  void for_each_slow(Visit visit) const {
    for (const SlowRequest& request : slow_) visit(request);
    for (const SlowRequest& request : limited_) visit(request);
  }
  void write_metrics(telemetry::MetricsWriter* out) const;
  // No more spans are exported.
  void close();

 private:
  struct Tracer;
  uint64_t loop_busy_ns(const Ended& ended) const;
  void report_slow(const Ended& ended, uint64_t took_ns);
  void export_span(const Ended& ended);

  MemberEnv& env_;
  const uint64_t* const loop_idle_ns_;
  const std::unique_ptr<Tracer> tracer_;  // null: tracing is off
  // Whole nanoseconds in 64 bits would last only 584 years of waiting, which many calls at once can reach.
  std::array<double, telemetry::kStepNames.size()> total_ns_{};
  std::deque<SlowRequest> slow_, limited_;
};

}  // namespace quorate::server
