// Sends spans to an OpenTelemetry collector over gRPC, in batches, with one export at a time.
//
// Any client can ask for its calls to be sampled, and the collector may be absent or hang. So nothing waits
// for the exporter, and its memory is bounded. Spans stay queued while it cannot connect. It drops those that
// find the queue full, and those of an export that fails. It logs once for each outage.
//
// [loop] Borrows the runtime, the dialer and the options. The dialer's callbacks may outlive it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "base/durations.h"
#include "quorate/dialer.h"
#include "quorate/options.h"
#include "telemetry/tracing/span.h"

namespace quorate::telemetry {

class SpanExporter {
 public:
  static constexpr size_t kMaxQueued = 2048, kMaxBatch = 512;
  static constexpr uint64_t kBatchDelayNs = kSecond;    // before a batch that is not full is sent
  static constexpr uint64_t kTimeoutNs = 10 * kSecond;  // of an export, with its connecting
  // The pause after a failure doubles from the first to the longest.
  static constexpr uint64_t kFirstPauseNs = kSecond, kMaxPauseNs = 16 * kSecond;

  SpanExporter(const Runtime& runtime, Dialer& dialer, const TracingOptions& options);
  ~SpanExporter();
  SpanExporter(const SpanExporter&) = delete;
  SpanExporter& operator=(const SpanExporter&) = delete;

  // Only queues the span; all other work happens in later tasks.
  void add(const Span& span);
  // Drops what has not been exported, and all later spans.
  void close();

  uint64_t exported() const { return exported_; }
  uint64_t dropped() const { return dropped_; }

 private:
  class Connection;
  class ExportCall;
  enum class State : uint8_t { kIdle, kGathering, kConnecting, kExporting, kPausing, kClosed };

  // Replaces the timer of the previous state.
  void enter(State state, uint64_t delay_ns, Task task);
  void schedule();
  void begin_export();
  void send();
  void on_exported(uint64_t rejected);
  void on_disconnected(std::string_view why);
  void fail(std::string_view why);
  void abandon();

  const Runtime& runtime_;
  Dialer& dialer_;
  const TracingOptions& options_;
  State state_ = State::kIdle;
  std::vector<Span> queue_;
  std::shared_ptr<Connection> connection_;
  plugin::Ref<ExportCall> call_;
  uint64_t in_flight_ = 0, exported_ = 0, dropped_ = 0;  // spans
  uint64_t pause_ns_ = 0;                                // 0: the last export has succeeded
  TimerId timer_ = 0;
};

}  // namespace quorate::telemetry
