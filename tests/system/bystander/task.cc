#include "system/bystander/task.h"

#include <algorithm>
#include <future>
#include <optional>

namespace quorate::test::bystander {

void in_parallel(int threads, int count, const std::function<void(int)>& step) {
  std::vector<std::future<void>> results(threads);
  for (int thread = 0; thread < threads; ++thread) {
    results[thread] = std::async(std::launch::async, [&, thread] {
      for (int i = thread; i < count; i += threads) step(i);
    });
  }
  for (std::future<void>& result : results) result.get();
}

Task::Task(std::string name, Schedule schedule, Step step)
    : schedule_(schedule), step_(std::move(step)), stats_{.name = std::move(name)} {}

void Task::start(const std::stop_token& stop) {
  for (int thread = 0; thread < schedule_.threads; ++thread) {
    threads_.emplace_back([this, stop, thread] {
      while (!stop.stop_requested()) {
        const bool succeeded = run_step(thread);
        if (schedule_.once) return;
        const Clock::time_point next = Clock::now() + (succeeded ? schedule_.pause : Millis(100));
        while (!stop.stop_requested() && Clock::now() < next)
          std::this_thread::sleep_until(std::min(next, Clock::now() + Millis(100)));
      }
    });
  }
}

bool Task::run_step(int thread) {
  std::unique_lock lock(mutex_);
  const int64_t number = started_++;
  waiting_since_.try_emplace(thread, Clock::now());
  lock.unlock();
  std::optional<std::string> error;
  try {
    step_(number);
  } catch (const std::exception& failure) {
    error = failure.what();
  }
  lock.lock();
  ++stats_.steps;
  stats_.longest_wait = std::max(stats_.longest_wait, since(waiting_since_[thread]));
  if (error) ++stats_.errors[*error];
  if (!error || schedule_.once) waiting_since_.erase(thread);
  return !error;
}

TaskStats Task::stats() const {
  const std::lock_guard lock(mutex_);
  TaskStats stats = stats_;
  for (const auto& [thread, start] : waiting_since_)
    stats.current_wait = std::max(stats.current_wait, since(start));
  stats.longest_wait = std::max(stats.longest_wait, stats.current_wait);
  return stats;
}

}  // namespace quorate::test::bystander
