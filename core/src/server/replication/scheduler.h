// Schedules one step of replication at the end of the loop iteration, and records whether replication has
// stopped.
//
// [loop] Borrows the executor.
#pragma once

#include <cstdint>
#include <optional>

#include "api/errors.h"
#include "base/assert.h"
#include "quorate/runtime.h"
#include "runtime/scope.h"

namespace quorate::server {

// Empty: success.
using MaybeError = std::optional<api::RpcError>;

class Scheduler {
 public:
  // `step` must call on_drained() once.
  Scheduler(Executor& executor, Task step) : executor_(executor), step_(std::move(step)) {}
  Scheduler(const Scheduler&) = delete;
  Scheduler& operator=(const Scheduler&) = delete;

  // To be called after feeding Raft, or queueing something for it. All calls until on_drained() share a step.
  void schedule() {
    if (is_pending_) return;
    is_pending_ = true;
    executor_.defer(scope_.guard([this] { step_(); }));
  }
  // The step has taken all of Raft's output.
  void on_drained() {
    QUORATE_ASSERT(is_pending_, "a step runs only when it was scheduled");
    is_pending_ = false;
  }

  // From now on the components start nothing, and refuse requests with this error.
  void stop(const api::RpcError& error) { stop_error_ = error; }
  const MaybeError& stop_error() const { return stop_error_; }

  Executor& executor() const { return executor_; }
  uint64_t now_ns() const { return executor_.clock().monotonic_ns(); }

 private:
  Executor& executor_;
  Task step_;
  bool is_pending_ = false;
  MaybeError stop_error_;
  Scope scope_{&executor_};
};

}  // namespace quorate::server
