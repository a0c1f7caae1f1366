#include "libs/io/net/send_helper.h"

#include <sys/socket.h>

#include <cerrno>

#include "libs/io/loop/lanes.h"

namespace quorate::host {

int64_t send_now(int fd, std::span<iovec> pieces) {
  constexpr int kFlags = MSG_NOSIGNAL | MSG_DONTWAIT;
  msghdr message{};
  message.msg_iov = pieces.data();
  message.msg_iovlen = pieces.size();
  ssize_t sent = 0;
  do {  // most answers are one piece, for which the kernel need not fetch a list
    sent = pieces.size() == 1 ? send(fd, pieces[0].iov_base, pieces[0].iov_len, kFlags)
                              : sendmsg(fd, &message, kFlags);
  } while (sent < 0 && errno == EINTR);
  return sent < 0 ? -errno : sent;
}

void SendHelper::Job::run() {
  sent = send_now(fd, pieces);
  is_done.store(true);
}

SendHelper::SendHelper(std::function<void()> on_late)
    : on_late_(std::move(on_late)), thread_([this] { work(); }) {}

SendHelper::~SendHelper() {
  stopping_.store(true);
  wake();
  thread_.join();
}

bool SendHelper::give(Job* job) {
  const uint32_t slot = given_.load(std::memory_order_relaxed);
  std::atomic<Job*>& place = slots_[slot % kSlots];
  if (place.load(std::memory_order_relaxed) != nullptr) return false;
  job->slot = slot % kSlots;
  job->is_done.store(false, std::memory_order_relaxed);
  place.store(job, std::memory_order_release);
  given_.store(slot + 1);
  wake();
  return true;
}

// Once: until it gets a processor it still counts as waiting, and each time would be a system call.
void SendHelper::wake() {
  if (sleeps_.load() != 0 && sleeps_.exchange(0) != 0) sleeps_.notify_one();
}

bool SendHelper::take_back(Job* job) {
  Job* own = job;
  return slots_[job->slot].compare_exchange_strong(own, nullptr, std::memory_order_acq_rel);
}

// Either the helper sees that it is awaited, or this sees that the job is done.
bool SendHelper::tell_when_done(const Job& job) {
  is_awaited_.store(true);
  return !job.is_done.load() || !is_awaited_.exchange(false);
}

void SendHelper::work() {
  become_helper_thread("send");
  for (uint32_t next = 0; !stopping_.load(std::memory_order_relaxed);) {
    const uint32_t given = given_.load(std::memory_order_acquire);
    if (next == given) {
      sleeps_.store(1);  // either wake() sees this, or the next line sees why it was called
      if (given_.load() == given && !stopping_.load()) sleeps_.wait(1);
      continue;
    }
    if (given - next > kSlots) next = given - kSlots;
    Job* job = slots_[next++ % kSlots].exchange(nullptr, std::memory_order_acq_rel);
    if (job == nullptr) continue;
    job->run();  // from here on it is the loop's
    if (is_awaited_.load() && is_awaited_.exchange(false)) on_late_();
  }
}

}  // namespace quorate::host
