// The threads of --io-threads, each with an epoll set for the sockets that it serves. Work crosses between
// the loop and a thread in batches, with at most one wake-up per turn. Internal to net.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include "host/net/io/io_socket.h"

namespace quorate::host {

// [loop]
class IoThreads {
 public:
  using Sockets = std::vector<std::shared_ptr<IoSocket>>;

  // `on_reports` is called on a thread when take_reports() has something again.
  // Throws std::system_error if there is no thread or descriptor.
  IoThreads(uint32_t count, std::function<void()> on_reports);
  // REQUIRES: every socket was removed.
  ~IoThreads();
  IoThreads(const IoThreads&) = delete;
  IoThreads& operator=(const IoThreads&) = delete;

  // Gives the socket to the thread that has the fewest. False: the kernel refuses.
  bool add(const std::shared_ptr<IoSocket>& socket);
  // Call IoSocket::take_back() next, before flush().
  void remove(const std::shared_ptr<IoSocket>& socket);
  // The socket's thread will serve it after the next flush().
  void schedule(const std::shared_ptr<IoSocket>& socket);
  void flush();
  // Swaps the sockets that have news into *out. REQUIRES: it is empty.
  void take_reports(Sockets* out);

  uint64_t sockets() const { return sockets_; }

 private:
  class Thread;

  void report(Sockets* sockets);  // on a thread
  void set_window();

  const std::function<void()> on_reports_;
  uint64_t sockets_ = 0;
  std::atomic<size_t> window_ = 0;  // see IoSocket::serve()
  std::mutex mutex_;                // guards reports_
  Sockets reports_;
  std::vector<std::unique_ptr<Thread>> threads_;  // last
};

}  // namespace quorate::host
