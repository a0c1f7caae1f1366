#include "host/auth/detached_pool.h"

#include <condition_variable>
#include <deque>
#include <mutex>
#include <system_error>
#include <thread>

#include "libs/io/loop/lanes.h"

namespace quorate::host {

struct DetachedPool::State {
  const char* name = "";
  uint32_t max_threads = 1;

  std::mutex mutex;  // guards what follows
  std::condition_variable wake, ended;
  std::deque<Task> queue;
  uint32_t threads = 0, idle = 0;
  bool is_stopping = false;

  void run() {
    become_helper_thread(name);
    std::unique_lock lock(mutex);
    for (;;) {
      ++idle;
      wake.wait(lock, [this] { return is_stopping || !queue.empty(); });
      --idle;
      if (is_stopping) break;
      Task work = std::move(queue.front());
      queue.pop_front();
      lock.unlock();
      work();
      work = nullptr;
      lock.lock();
    }
    --threads;
    ended.notify_one();
  }
};

DetachedPool::DetachedPool(const char* name, uint32_t max_threads) : state_(std::make_shared<State>()) {
  state_->name = name;
  state_->max_threads = max_threads;
}

DetachedPool::~DetachedPool() {
  std::deque<Task> dropped;
  std::unique_lock lock(state_->mutex);
  state_->is_stopping = true;
  dropped.swap(state_->queue);
  state_->wake.notify_all();
  state_->ended.wait_for(lock, std::chrono::milliseconds(500), [this] { return state_->threads == 0; });
}

bool DetachedPool::submit(Task work) {
  const std::lock_guard lock(state_->mutex);
  if (state_->queue.size() >= kMaxQueued) return false;
  if (state_->idle <= state_->queue.size() && state_->threads < state_->max_threads) {
    try {
      std::thread([state = state_] { state->run(); }).detach();
      ++state_->threads;
    } catch (const std::system_error&) {
      if (state_->threads == 0) return false;
    }
  }
  state_->queue.push_back(std::move(work));
  state_->wake.notify_one();
  return true;
}

}  // namespace quorate::host
