#include "libs/io/watchdog/probe.h"

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "libs/io/loop/lanes.h"

namespace quorate::host {

class Probe::Thread {
 public:
  static std::shared_ptr<Thread> share() {
    static std::mutex mutex;
    static std::weak_ptr<Thread> current;
    const std::lock_guard lock(mutex);
    std::shared_ptr<Thread> thread = current.lock();
    if (!thread) current = thread = std::make_shared<Thread>();
    return thread;
  }

  void add(Probe* probe) {
    const std::lock_guard lock(mutex_);
    probes_.push_back(probe);
    has_new_probe_ = true;
    wake_.notify_one();
  }
  void remove(Probe* probe) {
    const std::lock_guard lock(mutex_);
    std::erase(probes_, probe);
  }

 private:
  void run(const std::stop_token& stop) {
    become_helper_thread("watchdog");
    std::unique_lock lock(mutex_);
    while (!stop.stop_requested()) {
      std::chrono::nanoseconds pause = std::chrono::seconds(1);
      for (const Probe* probe : probes_) pause = std::min(pause, probe->until_tick_);
      // An interrupted pause does not count, so no tick is early.
      if (wake_.wait_for(lock, stop, pause, [this] { return std::exchange(has_new_probe_, false); }))
        continue;
      for (Probe* probe : probes_) {
        probe->until_tick_ -= pause;
        if (probe->until_tick_.count() > 0) continue;
        probe->until_tick_ = probe->period_;
        probe->on_tick_();
      }
    }
  }

  std::mutex mutex_;  // guards the rest
  std::condition_variable_any wake_;
  std::vector<Probe*> probes_;
  bool has_new_probe_ = false;
  std::jthread thread_{[this](const std::stop_token& stop) { run(stop); }};  // last: it uses the rest
};

Probe::Probe(std::chrono::nanoseconds period, std::function<void()> on_tick)
    : period_(period), on_tick_(std::move(on_tick)), until_tick_(period), thread_(Thread::share()) {
  thread_->add(this);
}

Probe::~Probe() { thread_->remove(this); }

}  // namespace quorate::host
