#include "libs/io/net/socket_output.h"

#include <algorithm>
#include <cerrno>
#include <thread>

#include "quorate/plugin/prefetch.h"

namespace quorate::host {

void SocketOutput::prefetch() const {
  plugin::prefetch(ready_.storage(), 1);
  plugin::prefetch(job_.pieces.data(), 1);
}

// Whether a socket takes bytes shows only when it is given some. So while much is queued for all clients,
// each gets only a little, and many clients that do not read cannot fill the memory.
uint64_t SocketOutput::report_backlog(uint64_t send_mark) {
  constexpr uint64_t kSharedBytes = 2u << 20, kMinLimit = 4u << 10;
  if (is_blocked_) return std::max(queued_, send_mark);
  if (total_ == nullptr || send_mark == 0) return queued_;
  const uint64_t available = kSharedBytes - std::min(kSharedBytes, *total_);
  limit_ = std::min(send_mark, std::max(available, kMinLimit));
  check_limit();
  return std::max(queued_, send_mark - (limit_ - std::min(limit_, queued_)));
}

int64_t SocketOutput::write(int fd) {
  QUORATE_ASSERT(!is_lent_ && !ready_.empty(), "a write needs bytes that the helper is not sending");
  iovec pieces[BufferQueue::kPiecesPerSend];
  const int64_t result = send_now(fd, ready_.gather(pieces));
  if (result == -EAGAIN) is_blocked_ = wakeup_due_ = true;
  drop_sent(result);
  return result;
}

void SocketOutput::lend(int fd, SendHelper& helper) {
  QUORATE_ASSERT(!is_lent_ && !ready_.empty(), "bytes are lent once");
  job_.fd = fd;
  job_.pieces.resize(std::min(ready_.pieces(), BufferQueue::kPiecesPerSend));
  ready_.gather(job_.pieces);
  is_lent_ = helper.give(&job_);
}

std::optional<int64_t> SocketOutput::collect(SendHelper& helper) {
  constexpr size_t kIdleCapacity = 8;  // pieces; an idle connection keeps no larger list
  QUORATE_ASSERT(is_lent_, "only what was lent is collected");
  if (helper.take_back(&job_)) job_.run();
  if (!job_.is_done.load(std::memory_order_acquire)) return std::nullopt;
  is_lent_ = false;
  if (job_.pieces.capacity() > kIdleCapacity) job_.pieces = std::vector<iovec>();
  drop_sent(job_.sent);
  return job_.sent;
}

void SocketOutput::drop_sent(int64_t result) {
  if (result < 0) return;
  remove_queued(static_cast<uint64_t>(result));
  ready_.drop(static_cast<uint64_t>(result));
}

void SocketOutput::clear(SendHelper* helper) {
  if (is_lent_ && !helper->take_back(&job_)) {
    while (!job_.is_done.load(std::memory_order_acquire)) std::this_thread::yield();
  }
  is_lent_ = false;
  ready_ = {};
  remove_queued(queued_);
}

SocketOutput::Handoff SocketOutput::hand_off() {
  QUORATE_ASSERT(!is_lent_ && queued_ == ready_.bytes(), "a connection moves before its session has sent");
  is_blocked_ = false;
  remove_queued(queued_);
  return {std::exchange(ready_, {}), limit_};
}

}  // namespace quorate::host
