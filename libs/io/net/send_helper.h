// A second thread that sends. What a busy turn has to send is a good part of its work: inside sendmsg() the
// kernel carries the bytes to the network card, or on the same machine all the way to their receiver.
//
//   loop:    give(a) .. give(z), its next turn, then take_back(z), take_back(y) ..  until they meet
//   helper:  a, b ..
//
// So the loop never waits for it: what the helper has not begun by the end of the next turn the loop
// sends itself, and at most one job is still in the helper's hands then.
#pragma once

#include <sys/uio.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <span>
#include <thread>
#include <vector>

namespace quorate::host {

// [thread-safe] Does not block. Bytes that the socket took, or -errno.
int64_t send_now(int fd, std::span<iovec> pieces);

class SendHelper {
 public:
  // One send_now().
  struct Job {
    int fd = -1;
    std::vector<iovec> pieces;  // lent until it is done
    int64_t sent = 0;           // bytes, or -errno
    std::atomic<bool> is_done = false;
    uint32_t slot = 0;  // the helper's

    void run();
  };

  // `on_late`: see tell_when_done(). Throws std::system_error where there is no thread.
  explicit SendHelper(std::function<void()> on_late);
  // REQUIRES: no job is left with it.
  ~SendHelper();
  SendHelper(const SendHelper&) = delete;
  SendHelper& operator=(const SendHelper&) = delete;

  // [loop] False: it has enough to do; the job stays the caller's.
  bool give(Job* job);
  // [loop] True: the helper had not begun the job, which is the caller's again.
  bool take_back(Job* job);
  // [loop] on_late will run once, on the helper's thread, when the job it has in hand is done. False: it is.
  bool tell_when_done(const Job& job);

 private:
  static constexpr uint32_t kSlots = 1024;
  void work();
  void wake();

  const std::function<void()> on_late_;
  std::array<std::atomic<Job*>, kSlots> slots_{};
  std::atomic<uint32_t> given_ = 0;   // jobs so far; wraps
  std::atomic<uint32_t> sleeps_ = 0;  // 1: it may, and nobody has woken it
  std::atomic<bool> is_awaited_ = false;
  std::atomic<bool> stopping_ = false;
  std::thread thread_;  // last
};

}  // namespace quorate::host
