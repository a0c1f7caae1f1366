#include "mvcc/read/read_queue.h"

#include "base/assert.h"
#include "base/buggify.h"

namespace quorate::mvcc {

struct ReadQueue::Attempt {
  std::shared_ptr<Read> read;
  EngineSession::Handle handle;
  plugin::Status status;
  uint32_t expired_views = 0;

  plugin::Status work() const {
    if (expired_views == 0 && buggify("mvcc: a view expires"))
      return plugin::Status(plugin::Code::kViewExpired);
    plugin::Ref<plugin::ReadView> view;
    const plugin::Status opened = open_view(handle.get(), &view);
    return opened.ok() ? read->read(*view.get()) : opened;
  }
};

void ReadQueue::add(std::shared_ptr<Read> read) {
  waiting_.push_back(std::move(read));
  start_waiting();
}

void ReadQueue::end_callbacks() {
  scope_.close();
  waiting_.clear();
}

void ReadQueue::start_waiting() {
  for (; !waiting_.empty() && running_ < max_running_; waiting_.pop_front()) {
    ++running_;
    run(std::make_shared<Attempt>(Attempt{std::move(waiting_.front())}));
  }
}

void ReadQueue::run(const std::shared_ptr<Attempt>& attempt) {
  engine_->with_engine([this, attempt](EngineSession::Handle handle) {
    if (handle.get() == nullptr) {
      attempt->status = engine_->not_open();
      return executor_->post(scope_.guard([this, attempt] { retry_or_finish(attempt); }));
    }
    attempt->handle = std::move(handle);
    const auto ticket = progress_->begin(executor_->clock().monotonic_ns());
    auto done = [this, attempt, ticket] {
      progress_->end(ticket, executor_->clock().monotonic_ns());
      attempt->handle = EngineSession::Handle();
      retry_or_finish(attempt);
    };
    executor_->offload(
        attempt->read->lane(), [attempt] { attempt->status = attempt->work(); },
        scope_.guard(std::move(done)));
  });
}

void ReadQueue::retry_or_finish(const std::shared_ptr<Attempt>& attempt) {
  constexpr uint64_t kBusyRetryNs = 50'000'000;
  // Beside a damaged block, each write can expire a view of LevelDB. A read between two writes succeeds.
  constexpr uint64_t kExpiredRetryNs = 5'000'000;
  constexpr uint32_t kQuickRetries = 2, kMaxExpiredViews = 1000;
  const plugin::Code code = attempt->status.code();
  if (code == plugin::Code::kViewExpired && ++attempt->expired_views < kMaxExpiredViews) {
    if (attempt->expired_views <= kQuickRetries) return run(attempt);
    return scope_.after(kExpiredRetryNs, [this, attempt] { run(attempt); });
  }
  // A table could not be opened for lack of a file descriptor. That passes, whereas a failed read would stop
  // the apply that waits for it.
  if (code == plugin::Code::kBusy) return scope_.after(kBusyRetryNs, [this, attempt] { run(attempt); });
  QUORATE_ASSERT(running_ != 0, "a read ends once");
  --running_;
  start_waiting();
  attempt->read->on_read(attempt->status);
}

}  // namespace quorate::mvcc
