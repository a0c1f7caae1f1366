// Runs reads of the engine on worker threads, in order, a limited number at a time.
//
// [loop] Private to mvcc.
#pragma once

#include <deque>
#include <list>
#include <memory>

#include "mvcc/engine_session.h"

namespace quorate::mvcc {

// Reports for how long a read hangs. Lanes start their work in order, so the oldest read in flight waits for
// no other, and the progress of later ones does not hide it.
class ReadProgress {
 public:
  using Ticket = std::list<bool>::iterator;

  Ticket begin(uint64_t now_ns) {
    if (reads_.empty()) since_ns_ = now_ns;
    return reads_.emplace(reads_.end());
  }
  void end(Ticket read, uint64_t now_ns) {
    if (read == reads_.begin()) since_ns_ = now_ns;
    reads_.erase(read);
  }
  // Since when one read has been the oldest. UINT64_MAX: there is none.
  uint64_t since_ns() const { return reads_.empty() ? UINT64_MAX : since_ns_; }

 private:
  std::list<bool> reads_;
  uint64_t since_ns_ = 0;
};

class ReadQueue {
 public:
  // A read should return after about this long, so that its progress shows and others get the thread.
  static constexpr uint64_t kSliceNs = 20'000'000;

  class Read {
   public:
    virtual ~Read() = default;
    virtual Lane lane() const { return Lane::kRead; }
    // On a worker thread. It is called again if the view has expired, or the engine is busy.
    virtual plugin::Status read(plugin::ReadView& view) = 0;
    // On the loop, never within add(). The status is read()'s, or says why there was no view.
    virtual void on_read(const plugin::Status& status) = 0;
  };

  // All are borrowed.
  ReadQueue(Executor* executor, EngineSession* engine, ReadProgress* progress, size_t max_running)
      : executor_(executor), engine_(engine), progress_(progress), max_running_(max_running) {}

  void add(std::shared_ptr<Read> read);
  // Drops every read.
  void end_callbacks();

 private:
  struct Attempt;
  void start_waiting();
  void run(const std::shared_ptr<Attempt>& attempt);
  void retry_or_finish(const std::shared_ptr<Attempt>& attempt);

  Executor* const executor_;
  EngineSession* const engine_;
  ReadProgress* const progress_;
  Scope scope_{executor_};
  const size_t max_running_;
  size_t running_ = 0;
  std::deque<std::shared_ptr<Read>> waiting_;
};

}  // namespace quorate::mvcc
