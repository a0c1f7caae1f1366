// Several machines on one virtual time. Each has an Executor with a loop and helper threads that take their
// time, clocks that may run wrong, and can be paused or killed; the order of events is drawn from a seed. One
// thread runs it all, and the same calls with the same seed do the same.
//
// A turn of a machine's loop, and a helper's work, happen at one instant and keep the loop or the helper busy
// for a while afterwards: what processors and disks cost.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "quorate/runtime.h"
#include "support/dice.h"
#include "support/trace.h"

namespace quorate::test {

class Machine;

class VirtualTime {
 public:
  explicit VirtualTime(uint64_t seed, uint64_t traced_seed = 0)
      : trace_(traced_seed != 0 ? traced_seed : seed), dice_(seed) {}

  static constexpr uint64_t kNever = ~uint64_t{0};
  uint64_t now() const { return now_; }  // true time, nanoseconds
  // Runs the next event, if there is one at or before `until`. False: there is none, and it is `until` now.
  bool step(uint64_t until);
  void run_for(uint64_t ns);
  // Runs until `done()`, which is asked after each event. False: it did not come true in that time.
  template <typename Done>
  bool run_until(Done&& done, uint64_t patience_ns) {
    const uint64_t until = now_ + patience_ns;
    while (!done()) {
      if (!step(until)) return done();
    }
    return true;
  }
  uint64_t events() const { return events_; }
  const Machine* last() const { return last_; }  // whose event the last one was
  Trace& trace() { return trace_; }

 private:
  friend class Machine;
  std::vector<Machine*> machines_;
  const Machine* last_ = nullptr;
  uint64_t now_ = 1'000'000'000;
  uint64_t events_ = 0;
  Trace trace_;
  Dice dice_;
};

class Machine final : public Executor {
 public:
  Machine(VirtualTime* time, std::string name, uint64_t seed);
  ~Machine() override;
  Machine(const Machine&) = delete;

  const std::string& name() const { return name_; }

  // ---- Executor
  void post(Task task) override {
    changed_ = true;
    posted_.push_back(std::move(task));
  }
  void defer(Task task) override {
    changed_ = true;
    deferred_.push_back(std::move(task));
  }
  TimerId at(uint64_t monotonic_ns, Task task) override;
  void cancel(TimerId id) override;
  void offload(Lane lane, Task work, Task done) override;
  Clock& clock() override { return *clock_; }
  // Goes on within a turn, as what is running now costs time; clock() stands still there.
  Clock& stopwatch() { return *stopwatch_; }

  // How long the loop has had nothing to do, in true time.
  const uint64_t& idle_ns() const { return idle_ns_; }

  // ---- What things cost
  uint64_t turn_ns = 3'000;        // a turn of the loop, on average
  uint64_t lane_delay_ns = 5'000;  // until a helper begins, on average
  uint64_t read_ns = 0;            // added to each task of Lane::kRead
  // What runs now takes so much longer: called by the disk. Outside of an event: does nothing.
  void spend(uint64_t ns) { spent_ += ns; }
  uint64_t spent() const { return spent_; }

  // ---- What goes wrong
  // Nothing runs until resume(), timers neither: SIGSTOP, or a virtual machine that is moved.
  void pause() {
    changed_ = true;
    paused_ = true;
  }
  void resume() {
    changed_ = true;
    paused_ = false;
  }
  bool paused() const { return paused_; }
  // A helper thread that does not run.
  void hold(Lane lane) {
    changed_ = true;
    lanes_[static_cast<size_t>(lane)].held = true;
  }
  void release(Lane lane) {
    changed_ = true;
    lanes_[static_cast<size_t>(lane)].held = false;
  }
  // What is under way on the loop and the helpers ends now, however long it was to take.
  void hurry();
  // How quickly its clocks go: 1'000'000 is right.
  void set_clock_rate(uint64_t ppm);
  void step_wall_clock(int64_t ns) { wall_offset_ns_ += static_cast<uint64_t>(ns); }
  // The process is gone: everything scheduled is destroyed without running.
  void kill();

  // What waits on it.
  struct Load {
    size_t posted = 0;  // deferred ones included
    size_t timers = 0;
    size_t offloaded = 0;
  };
  Load load() const;

  uint64_t local(uint64_t true_ns) const;  // this machine's monotonic time
  uint64_t now() const { return local(time_->now_); }

 private:
  friend class VirtualTime;
  class LocalClock;
  struct Offloaded {
    Task work;
    Task done;
  };
  struct LaneState {
    std::deque<Offloaded> queue;
    Task returning;  // the `done` of the work that is over
    bool has_returning = false;
    uint64_t next_ns = 0;  // true time: when work begins, or ends
    bool held = false;
    bool idle() const { return queue.empty() && !has_returning; }
  };

  // True time; perhaps in the past. Asked after every event of any machine, so it is remembered.
  uint64_t next_event() {
    if (std::exchange(changed_, false)) next_event_ = find_next_event();
    return next_event_;
  }
  uint64_t find_next_event() const;
  uint64_t next_turn() const;
  void run_next();
  void turn();
  size_t read_thread();
  // Reads share their faults, whichever thread runs them.
  static size_t kind_of(size_t lane) {
    return lane >= kLanes || lane == static_cast<size_t>(Lane::kQuickRead) ? static_cast<size_t>(Lane::kRead)
                                                                           : lane;
  }
  bool is_held(size_t lane) const { return lanes_[kind_of(lane)].held; }
  void run_lane(size_t lane);
  uint64_t true_time_of(uint64_t local_ns) const;
  void forget_timer(TimerId id);

  VirtualTime* const time_;
  const std::string name_;
  const uint64_t number_;
  Dice dice_;
  plugin::Ref<Clock> clock_, stopwatch_;
  std::deque<Task> posted_;
  std::deque<Task> deferred_;
  std::map<std::pair<uint64_t, TimerId>, Task> timers_;  // by local time
  std::deque<uint64_t> timer_due_;  // of the timer first_timer_id_ + i; kGone: it is over
  TimerId first_timer_id_ = 1;
  // After the lanes come the further threads of Lane::kRead, which start on demand.
  std::array<LaneState, kLanes + 15> lanes_;
  size_t threads_ = kLanes;  // the others are idle
  uint64_t next_event_ = 0;
  bool changed_ = true;      // since next_event_ was found
  uint64_t busy_until_ = 0;  // the loop, in true time
  uint64_t idle_ns_ = 0;
  uint64_t spent_ = 0;  // by what runs now
  bool paused_ = false;
  uint64_t rate_ppm_ = 1'000'000;
  uint64_t rate_since_true_ = 0;
  uint64_t rate_since_local_ = 0;
  uint64_t wall_offset_ns_ = 1'700'000'000'000'000'000;
};

}  // namespace quorate::test
