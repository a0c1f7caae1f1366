#include "support/virtual_time.h"

#include <algorithm>
#include <span>
#include <utility>

#include "base/assert.h"

namespace quorate::test {

namespace {

using Wide = unsigned __int128;
constexpr uint64_t kRight = 1'000'000;
constexpr uint64_t kGone = ~uint64_t{0};

}  // namespace

// ---- VirtualTime
// -----------------------------------------------------------------------------------------------

bool VirtualTime::step(uint64_t until) {
  uint64_t at = kNever;
  Machine* next = nullptr;
  uint64_t equals = 0;
  for (Machine* machine : machines_) {
    uint64_t due = machine->next_event();
    if (due == kNever) continue;
    due = std::max(due, now_);  // what was due in a pause is due now
    if (due > at) continue;
    equals = due < at ? 1 : equals + 1;
    // Of several at one time each is as likely.
    if (due < at || dice_.below(equals) == 0) next = machine;
    at = due;
  }
  if (next == nullptr || at > until) {
    now_ = std::max(now_, until);
    return false;
  }
  now_ = std::max(now_, at);
  ++events_;
  last_ = next;
  trace_.add_event(now_, next->number_, next->name_);
  next->run_next();
  return true;
}

void VirtualTime::run_for(uint64_t ns) {
  const uint64_t until = now_ + ns;
  while (step(until)) {
  }
}

// ---- Clocks
// ----------------------------------------------------------------------------------------------------

class Machine::LocalClock final : public plugin::Counted<plugin::Clock> {
 public:
  LocalClock(const Machine* machine, bool goes_on) : machine_(machine), goes_on_(goes_on) {}
  uint64_t monotonic_ns() noexcept override {
    return machine_->local(machine_->time_->now_ + (goes_on_ ? machine_->spent_ : 0));
  }
  uint64_t unix_ns() noexcept override { return machine_->wall_offset_ns_ + monotonic_ns(); }

 private:
  const Machine* const machine_;
  const bool goes_on_;
};

uint64_t Machine::local(uint64_t true_ns) const {
  const uint64_t passed = true_ns - rate_since_true_;
  if (rate_ppm_ == kRight) return rate_since_local_ + passed;
  return rate_since_local_ + static_cast<uint64_t>(Wide(passed) * rate_ppm_ / kRight);
}

// The first moment at which local() is that late.
uint64_t Machine::true_time_of(uint64_t local_ns) const {
  if (local_ns <= rate_since_local_) return 0;
  const uint64_t wait = local_ns - rate_since_local_;
  if (rate_ppm_ == kRight) return rate_since_true_ + wait;
  const Wide passed = (Wide(wait) * kRight + rate_ppm_ - 1) / rate_ppm_;
  return passed > VirtualTime::kNever / 2 ? VirtualTime::kNever - 1
                                          : rate_since_true_ + static_cast<uint64_t>(passed);
}

void Machine::set_clock_rate(uint64_t ppm) {
  changed_ = true;
  rate_since_local_ = now();
  rate_since_true_ = time_->now_;
  rate_ppm_ = std::max<uint64_t>(ppm, 1);
}

// ---- Machine
// ---------------------------------------------------------------------------------------------------

Machine::Machine(VirtualTime* time, std::string name, uint64_t seed)
    : time_(time),
      name_(std::move(name)),
      number_(time->machines_.size()),
      dice_(seed),
      clock_(plugin::make<LocalClock>(this, false)),
      stopwatch_(plugin::make<LocalClock>(this, true)) {
  time_->machines_.push_back(this);
}

Machine::~Machine() {
  kill();
  std::erase(time_->machines_, this);
}

TimerId Machine::at(uint64_t monotonic_ns, Task task) {
  changed_ = true;
  const TimerId id = first_timer_id_ + timer_due_.size();
  timers_.emplace(std::pair(monotonic_ns, id), std::move(task));
  timer_due_.push_back(monotonic_ns);
  return id;
}

void Machine::cancel(TimerId id) {
  if (id < first_timer_id_ || timer_due_[id - first_timer_id_] == kGone) return;
  changed_ = true;
  const uint64_t due = timer_due_[id - first_timer_id_];
  forget_timer(id);
  timers_.erase({due, id});
}

void Machine::forget_timer(TimerId id) {
  timer_due_[id - first_timer_id_] = kGone;
  for (; !timer_due_.empty() && timer_due_.front() == kGone; ++first_timer_id_) timer_due_.pop_front();
}

// The one with the least work.
size_t Machine::read_thread() {
  const auto work = [this](size_t i) {
    return std::pair(lanes_[i].queue.size() + lanes_[i].has_returning, lanes_[i].next_ns);
  };
  size_t best = static_cast<size_t>(Lane::kRead);
  for (size_t i = kLanes; i < threads_ && !lanes_[best].idle(); ++i) best = work(i) < work(best) ? i : best;
  if (lanes_[best].idle() || threads_ == lanes_.size()) return best;
  return threads_++;
}

void Machine::offload(Lane lane, Task work, Task done) {
  changed_ = true;
  LaneState& state = lanes_[lane == Lane::kRead ? read_thread() : static_cast<size_t>(lane)];
  if (state.idle()) {
    state.next_ns = std::max(state.next_ns, time_->now_ + spent_ + dice_.heavy(lane_delay_ns / 4, 8));
  }
  state.queue.push_back({std::move(work), std::move(done)});
}

uint64_t Machine::next_turn() const {
  uint64_t at = VirtualTime::kNever;
  if (!timers_.empty()) at = true_time_of(timers_.begin()->first.first);
  if (!posted_.empty() || !deferred_.empty()) at = 0;
  return at == VirtualTime::kNever ? at : std::max(at, busy_until_);
}

uint64_t Machine::find_next_event() const {
  if (paused_) return VirtualTime::kNever;
  uint64_t at = next_turn();
  for (size_t i = 0; i < threads_; ++i) {
    if (!lanes_[i].idle() && !is_held(i)) at = std::min(at, lanes_[i].next_ns);
  }
  return at;
}

void Machine::run_next() {
  changed_ = true;
  spent_ = 0;
  size_t first = lanes_.size();
  uint64_t at = next_turn();
  for (size_t i = 0; i < threads_; ++i) {
    if (lanes_[i].idle() || is_held(i) || lanes_[i].next_ns >= at) continue;
    at = lanes_[i].next_ns;
    first = i;
  }
  if (first == lanes_.size()) {
    turn();
  } else {
    run_lane(first);
    while (threads_ > kLanes && lanes_[threads_ - 1].idle()) --threads_;
  }
  spent_ = 0;
}

void Machine::turn() {
  idle_ns_ += time_->now_ - std::min(time_->now_, busy_until_);
  spent_ = dice_.between(turn_ns / 2, turn_ns + turn_ns / 2);
  // Only what was there when the turn began: tasks posted by tasks belong to the next turn.
  for (size_t n = posted_.size(); n > 0 && !posted_.empty(); --n) {
    Task task = std::move(posted_.front());
    posted_.pop_front();
    task();
  }
  // One at a time: each may cancel the next.
  const uint64_t now = this->now();
  const TimerId new_timers = first_timer_id_ + timer_due_.size();
  for (auto at = timers_.begin(); at != timers_.end() && at->first.first <= now; at = timers_.begin()) {
    if (at->first.second >= new_timers) break;
    auto node = timers_.extract(at);
    forget_timer(node.key().second);
    node.mapped()();
  }
  while (!deferred_.empty()) {
    Task task = std::move(deferred_.front());
    deferred_.pop_front();
    task();
  }
  busy_until_ = time_->now_ + spent_;
}

// Two events: the work, and after the time it took the return to the loop.
void Machine::run_lane(size_t lane) {
  LaneState& state = lanes_[lane];
  if (state.has_returning) {
    state.has_returning = false;
    if (state.returning) posted_.push_back(std::exchange(state.returning, nullptr));
    state.next_ns = time_->now_ + dice_.below(lane_delay_ns / 4 + 1);
    return;
  }
  Offloaded next = std::move(state.queue.front());
  state.queue.pop_front();
  // While it runs the lane is not idle, whatever it offloads.
  state.has_returning = true;
  next.work();
  if (kind_of(lane) == static_cast<size_t>(Lane::kRead)) spend(read_ns);
  next.work = nullptr;  // what it holds goes before `done` runs, as with a real thread
  state.returning = std::move(next.done);
  state.next_ns = time_->now_ + spent_;
}

Machine::Load Machine::load() const {
  Load load{posted_.size() + deferred_.size(), timers_.size(), 0};
  for (const LaneState& lane : std::span(lanes_).first(threads_)) {
    if (!lane.queue.empty()) load.offloaded += lane.queue.size();
  }
  return load;
}

void Machine::hurry() {
  changed_ = true;
  busy_until_ = std::min(busy_until_, time_->now_);
  for (LaneState& lane : lanes_) lane.next_ns = std::min(lane.next_ns, time_->now_);
}

void Machine::kill() {
  changed_ = true;
  // Destroying a task may schedule another.
  auto idle = [&] {
    return posted_.empty() && deferred_.empty() && timers_.empty() &&
           std::all_of(lanes_.begin(), lanes_.end(), [](const LaneState& lane) { return lane.idle(); });
  };
  while (!idle()) {
    auto posted = std::exchange(posted_, {});
    auto deferred = std::exchange(deferred_, {});
    auto timers = std::exchange(timers_, {});
    auto lanes = std::exchange(lanes_, {});
  }
  first_timer_id_ += timer_due_.size();
  timer_due_.clear();
  paused_ = false;
  busy_until_ = 0;
}

}  // namespace quorate::test
