#include "support/manual_executor.h"

#include "base/assert.h"

namespace quorate::test {

TimerId ManualExecutor::at(uint64_t monotonic_ns, Task task) {
  TimerId id = next_timer_id_++;
  timers_.emplace(std::pair(monotonic_ns, id), std::move(task));
  timer_due_[id] = monotonic_ns;
  return id;
}

void ManualExecutor::cancel(TimerId id) {
  auto due = timer_due_.find(id);
  if (due == timer_due_.end()) return;
  timers_.erase({due->second, id});
  timer_due_.erase(due);
}

void ManualExecutor::offload(Lane lane, Task work, Task done) {
  if (lane == Lane::kQuickRead) lane = Lane::kRead;  // so that a test holds and counts all reads at once
  lanes_[lane].push_back({std::move(work), std::move(done)});
}

size_t ManualExecutor::offloaded(Lane lane) const {
  auto it = lanes_.find(lane);
  return it == lanes_.end() ? 0 : it->second.size();
}

void ManualExecutor::post(Task task) {
  const std::lock_guard lock(posted_mutex_);
  posted_.push_back(std::move(task));
}

size_t ManualExecutor::count_posted() {
  const std::lock_guard lock(posted_mutex_);
  return posted_.size();
}

bool ManualExecutor::turn() {
  bool worked = false;
  // Only what was there when the turn began: tasks posted by tasks belong to the next turn.
  for (size_t n = count_posted(); n > 0 && count_posted() > 0; --n) {
    std::unique_lock lock(posted_mutex_);
    Task task = std::move(posted_.front());
    posted_.pop_front();
    lock.unlock();
    task();
    worked = true;
  }
  // One at a time: each may cancel the next.
  const TimerId new_timers = next_timer_id_;
  for (auto at = timers_.begin(); at != timers_.end() && at->first.first <= now(); at = timers_.begin()) {
    if (at->first.second >= new_timers) break;
    auto node = timers_.extract(at);
    timer_due_.erase(node.key().second);
    node.mapped()();
    worked = true;
  }
  while (!deferred_.empty()) {
    Task task = std::move(deferred_.front());
    deferred_.pop_front();
    task();
    worked = true;
  }
  return worked;
}

bool ManualExecutor::run_offloaded() {
  std::vector<Lane> ready;
  for (auto& [lane, queue] : lanes_)
    if (!queue.empty() && held_.count(lane) == 0) ready.push_back(lane);
  if (ready.empty()) return false;
  Lane lane = ready[permuted_ ? random_() % ready.size() : 0];
  Offloaded next = std::move(lanes_[lane].front());
  lanes_[lane].pop_front();
  next.work();
  next.work = nullptr;  // what it holds goes before `done` runs, as with a real thread
  if (next.done) post(std::move(next.done));
  return true;
}

bool ManualExecutor::step() {
  if (permuted_ && (random_() & 1) != 0) return run_offloaded() || turn();
  return turn() || run_offloaded();
}

void ManualExecutor::run_until_idle() {
  uint64_t steps = 0;
  while (step()) QUORATE_ASSERT(++steps < 100'000'000, "a test that never becomes idle");
}

void ManualExecutor::advance(uint64_t ns) {
  uint64_t until = now() + ns;
  run_until_idle();
  while (!timers_.empty() && timers_.begin()->first.first <= until) {
    if (timers_.begin()->first.first > now()) clock_.set(timers_.begin()->first.first);
    run_until_idle();
  }
  clock_.set(until);
  run_until_idle();
}

void ManualExecutor::kill() {
  // Destroying a task may schedule another.
  while (count_posted() > 0 || !deferred_.empty() || !timers_.empty() || !lanes_.empty()) {
    std::unique_lock lock(posted_mutex_);
    auto posted = std::move(posted_);
    posted_.clear();
    lock.unlock();
    auto deferred = std::move(deferred_);
    auto timers = std::move(timers_);
    auto lanes = std::move(lanes_);
    deferred_.clear();
    timers_.clear();
    lanes_.clear();
  }
  timer_due_.clear();
}

void SeededRandom::fill(void* into, uint64_t size) noexcept {
  auto* out = static_cast<uint8_t*>(into);
  for (uint64_t i = 0; i < size; ++i) out[i] = static_cast<uint8_t>(random_());
}

}  // namespace quorate::test
