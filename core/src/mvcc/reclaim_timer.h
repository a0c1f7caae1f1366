// Reports to an engine that has a SpaceReclaimer how much data is live, once a second, and runs its steps on
// Lane::kRead. Does nothing for other engines. [loop]
#pragma once

#include <cstdint>

#include "mvcc/engine_session.h"
#include "quorate/runtime.h"
#include "runtime/scope.h"

namespace quorate::mvcc {

class ReclaimTimer {
 public:
  static constexpr uint64_t kIntervalNs = 1'000'000'000;
  static constexpr uint64_t kRetryNs = 30 * kIntervalNs;  // after an error: steps need disk space themselves

  // `engine` and `live_bytes` are borrowed.
  ReclaimTimer(const Runtime& runtime, EngineSession* engine, const uint64_t* live_bytes)
      : runtime_(runtime), engine_(*engine), live_bytes_(*live_bytes) {}
  ~ReclaimTimer() { end_callbacks(); }
  ReclaimTimer(const ReclaimTimer&) = delete;
  ReclaimTimer& operator=(const ReclaimTimer&) = delete;

  void start();
  // No further step begins. Afterwards any thread may destroy the object.
  void end_callbacks();

 private:
  void schedule(uint64_t delay_ns);
  void step(EngineSession::Handle handle);
  void on_step_done(const plugin::Status& status, bool has_more);

  const Runtime runtime_;
  EngineSession& engine_;
  const uint64_t& live_bytes_;
  Scope scope_{runtime_.executor};
  TimerId timer_ = 0;
};

}  // namespace quorate::mvcc
