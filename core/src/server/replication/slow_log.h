// Lines about what was slow: unary calls, and entries that took long to apply. Messages and fields are those
// of etcd 3.7.1, so that what reads its log reads ours. `user`, `steps`, `loop busy` and `trace-id` are
// added. Keys are shown; of values only the size.
//
// [loop] Unless something was slow, a look at the clock is all that this costs.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "api/errors.h"
#include "api/method.h"
#include "quorate/options.h"
#include "quorate/runtime.h"
#include "telemetry/steps.h"

namespace quorate::server {

// What a call was answered with.
struct Answer {
  const plugin::Buffer& bytes;  // all of it; where it left bit by bit, what it says beside its records
  uint64_t size;                // of all of it
  int64_t records = 0;          // that `bytes` lacks
};

// A unary call that has ended.
struct TimedCall {
  const api::Method& method;
  const plugin::Buffer& request;  // encoded
  const Answer* response;         // null: it has failed
  plugin::ByteView remote;
  std::string_view user;
  uint64_t took_ns;  // without the step `limit`
  const telemetry::Steps& steps;
  uint64_t loop_busy_ns;
  std::string_view trace_id;  // empty: it is not sampled
};

class SlowLog {
 public:
  // `runtime` and `stopwatch` are borrowed. The stopwatch moves within a turn of the loop.
  SlowLog(const Runtime& runtime, Clock* stopwatch, const NodeOptions& options)
      : log_(*runtime.log),
        wall_(runtime.executor->clock()),
        stopwatch_(*stopwatch),
        apply_ns_(options.warning_apply_ns),
        unary_ns_(options.warning_unary_ns) {}

  uint64_t now_ns() const { return stopwatch_.monotonic_ns(); }

  // Whether unary() may log a call that took so long.
  bool may_be_slow(uint64_t took_ns) const { return is_slow_unary(took_ns) || is_slow_apply(took_ns); }
  bool is_slow_unary(uint64_t took_ns) const { return took_ns > unary_ns_; }
  // Logs the call if it was slow.
  void unary(const TimedCall& call) {
    if (is_slow_unary(call.took_ns)) slow_unary(call);
    if (is_slow_apply(call.took_ns)) slow_read(call);
  }
  // An entry (as it is in the log) was applied. Returns how long that took.
  uint64_t applied(uint64_t began_ns, const plugin::Buffer& entry,
                   const std::optional<api::RpcError>& error) {
    const uint64_t took = since(began_ns);
    if (is_slow_apply(took)) slow_apply(took, entry, error);
    return took;
  }
  bool is_slow_apply(uint64_t took_ns) const { return took_ns > apply_ns_; }

 private:
  uint64_t since(uint64_t began_ns) const {
    const uint64_t now = now_ns();
    return now > began_ns ? now - began_ns : 0;
  }
  void slow_unary(const TimedCall& call);
  // Reads outside the log count as applies in etcd.
  void slow_read(const TimedCall& call);
  void read_took_too_long(const TimedCall& call, std::string_view prefix, std::string_view request,
                          std::string_view response);
  void slow_apply(uint64_t took, const plugin::Buffer& entry, const std::optional<api::RpcError>& error);

  Log& log_;
  Clock& wall_;
  Clock& stopwatch_;
  const uint64_t apply_ns_;
  const uint64_t unary_ns_;
};

}  // namespace quorate::server
