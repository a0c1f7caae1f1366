// A step that threads repeat, with its errors and its longest wait.
#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "support/process.h"

namespace quorate::test::bystander {

using Clock = std::chrono::steady_clock;

inline Millis since(Clock::time_point start) {
  return std::chrono::duration_cast<Millis>(Clock::now() - start);
}

// Calls `step` with 0 to `count` - 1, waits for all, and rethrows a failure.
void in_parallel(int threads, int count, const std::function<void(int)>& step);

struct Schedule {
  int threads = 1;
  Millis pause{0};    // after each step
  int min_steps = 1;  // a run lasts for at least so many
  bool once = false;
};

struct TaskStats {
  std::string name;
  int64_t steps = 0;  // including those that failed
  // A wait lasts from the start of a step until that step, or a later one of its thread, succeeds.
  Millis longest_wait{0}, current_wait{0};
  std::map<std::string, int> errors;
};

class Task {
 public:
  // Gets its number, counted from 0 across all threads. It reports a failure by throwing.
  using Step = std::function<void(int64_t)>;

  Task(std::string name, Schedule schedule, Step step);

  // The caller must request the stop before it destroys the task.
  void start(const std::stop_token& stop);
  const Schedule& schedule() const { return schedule_; }
  TaskStats stats() const;  // [thread-safe]

 private:
  bool run_step(int thread);

  const Schedule schedule_;
  const Step step_;
  mutable std::mutex mutex_;
  TaskStats stats_;
  int64_t started_ = 0;
  std::map<int, Clock::time_point> waiting_since_;  // by thread
  std::vector<std::jthread> threads_;
};

}  // namespace quorate::test::bystander
