// The span of a unary call, and the decision whether a call gets one.
//
// [serial]
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <random>
#include <string>
#include <string_view>

#include "api/errors.h"
#include "quorate/runtime.h"
#include "telemetry/steps.h"

namespace quorate::telemetry {

using TraceId = std::array<char, 16>;
using SpanId = std::array<char, 8>;

// In lowercase hexadecimal, as tracing systems show it.
std::string trace_id_text(const TraceId& id);

struct SpanIds {
  TraceId trace{};
  SpanId span{};
  std::optional<SpanId> parent;  // none: the span is the root of its trace
};

// It has no key, no user and no error text, because those who read traces may not be allowed to see them.
struct Span {
  SpanIds ids;
  std::string_view method;  // "etcdserverpb.KV/Txn"; it lives as long as the program
  api::GrpcCode code = api::GrpcCode::kOk;
  uint64_t start_unix_ns = 0, end_unix_ns = 0;
  StepTimes steps{};
  uint64_t loop_busy_ns = 0;
};

class Sampler {
 public:
  static constexpr uint32_t kAlways = 1'000'000;

  // `rate` is the number of calls in a million that are sampled without a parent. `random` is used only here.
  Sampler(uint32_t rate, Random& random);

  // `traceparent` is the call's header of that name, as W3C Trace Context defines it. If it is valid, it
  // decides. If it is empty or malformed, the rate does. Returns none for a call that is not sampled.
  std::optional<SpanIds> sample(std::string_view traceparent);

 private:
  template <typename Id>
  Id new_id();

  const uint32_t rate_;
  std::mt19937_64 generator_;
};

}  // namespace quorate::telemetry
