// The reading side of a socket: whether it has bytes, whether its owner wants them, and whether it has ended.
//
// Epoll is edge-triggered, so this class remembers that the socket is readable until a read shows that it is
// empty. A short read counts as such, which saves a system call for each request. Once the peer has shut down
// there will be no further event, so reading then goes on until the end shows.
//
// [loop] Internal to net. It owns neither the descriptor nor a buffer.
#pragma once

#include <sys/epoll.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstdint>
#include <span>
#include <utility>

#include "base/assert.h"
#include "quorate/plugin/base.h"

namespace quorate::host {

class SocketInput {
 public:
  // At most one field is set. If none is, the socket had nothing.
  struct Result {
    plugin::ByteView bytes;  // in the buffer that was passed
    int error = 0;           // as errno
    bool is_end = false;
  };

  void on_events(uint32_t epoll_events) {
    constexpr uint32_t kHangUp = EPOLLRDHUP | EPOLLHUP | EPOLLERR;
    if ((epoll_events & kHangUp) != 0) has_hung_up_ = true;
    if ((epoll_events & (EPOLLIN | kHangUp)) != 0) is_readable_ = true;
  }
  void pause() { is_paused_ = true; }
  void resume() { is_paused_ = false; }
  // The input has ended without a read that shows it here: by TLS's close_notify, or on an I/O thread.
  void end() { has_hung_up_ = has_ended_ = true; }

  bool is_readable() const { return is_readable_; }
  bool is_wanted() const { return !is_paused_ && !has_ended_; }
  bool has_hung_up() const { return has_hung_up_; }  // bytes may be left to read
  bool has_ended() const { return has_ended_; }
  uint64_t total_bytes() const { return total_bytes_; }

  // `buffer` must not be empty.
  Result read(int fd, std::span<uint8_t> buffer) { return apply(receive(fd, buffer)); }

  // The same in two steps, for Readiness::read_ahead(). The first only makes the system call.
  void read_ahead(int fd, std::span<uint8_t> buffer) { ahead_ = receive(fd, buffer); }
  bool has_read_ahead() const { return ahead_.bytes != nullptr; }
  Result take_read_ahead() {
    QUORATE_ASSERT(has_read_ahead(), "a read is taken once");
    return apply(std::exchange(ahead_, {}));
  }
  void drop_read_ahead() { ahead_ = {}; }

  // Returns the input with which an I/O thread goes on. This one is not readable afterwards.
  SocketInput hand_off() {
    SocketInput next;
    next.is_readable_ = std::exchange(is_readable_, false);
    next.has_hung_up_ = has_hung_up_;
    return next;
  }

 private:
  struct Received {
    const uint8_t* bytes = nullptr;
    int32_t size = 0;  // or -errno
    bool is_short = false;
  };

  static Received receive(int fd, std::span<uint8_t> buffer) {
    QUORATE_ASSERT(!buffer.empty(), "a read of no bytes would look like the end");
    const ssize_t size = recv(fd, buffer.data(), buffer.size(), 0);
    return {buffer.data(), static_cast<int32_t>(size < 0 ? -errno : size), size < std::ssize(buffer)};
  }

  Result apply(const Received& received) {
    if (received.size > 0) {
      if (received.is_short && !has_hung_up_) is_readable_ = false;
      const auto size = static_cast<uint64_t>(received.size);
      total_bytes_ += size;
      return {.bytes = {received.bytes, size}};
    }
    const int error = -received.size;
    if (error == EINTR) return {};
    is_readable_ = false;
    if (error == 0) has_ended_ = true;
    return {.error = error == EAGAIN ? 0 : error, .is_end = error == 0};
  }

  Received ahead_;
  uint64_t total_bytes_ = 0;
  bool is_paused_ = false;
  bool is_readable_ = false;
  bool has_hung_up_ = false;
  bool has_ended_ = false;
};

}  // namespace quorate::host
