// A connection's socket and filter while an I/O thread serves them. Internal to net; see ADR 23.
//
// The thread does only the common work: it receives and decrypts, and it encrypts and sends. At anything
// else, such as a full socket, an end of stream or an error, it stops, and the loop takes the socket back.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <vector>

#include "host/net/buffer_queue.h"
#include "quorate/plugin/auth_channel.h"

namespace quorate::host {

class SocketConnection;

class IoSocket final : private plugin::FilterSink, public std::enable_shared_from_this<IoSocket> {
 public:
  // The descriptor and the filter stay the caller's, which must not use them until take_back(). `filter` and
  // `end` may be null.
  IoSocket(int fd, plugin::Filter* filter, plugin::FilterEnd* end) : fd_(fd), filter_(filter), end_(end) {}

  int fd() const { return fd_; }

  // ---- [loop]
  struct News {
    uint64_t sent = 0;          // bytes of what send() was given, since the last news
    bool has_stopped = false;   // the socket is to be taken back
    bool needs_thread = false;  // the caller must schedule it
  };
  // Takes all of *plaintext. With `report_sent` the thread reports its progress; otherwise the next news has
  // it.
  News send(BufferQueue* plaintext, bool report_sent);
  // Takes what was received. REQUIRES: *input is empty.
  News collect(std::vector<uint8_t>* input);
  // Ends the thread's use of the socket, and waits for the one read or write that it may be in. Appends what
  // is left: input, bytes for the socket, and bytes for the filter. Returns the error that stopped the
  // thread.
  plugin::Status take_back(std::vector<uint8_t>* input, BufferQueue* wire, BufferQueue* unencrypted);

  SocketConnection* owner = nullptr;  // null once it is taken back
  size_t thread = 0;

  // ---- On its thread.
  struct Scratch {
    std::vector<uint8_t> wire = std::vector<uint8_t>(size_t{64} << 10), plaintext;
  };
  struct Outcome {
    bool report = false;  // the loop is to collect()
    bool again = false;   // more is to be done, after the other sockets
  };
  // `events` are epoll's, or 0 if it was scheduled. Reads only while less than `window` bytes are
  // uncollected.
  Outcome serve(uint32_t events, size_t window, Scratch* scratch);
  bool is_taken_back() const { return is_taken_back_.load(); }

 private:
  void to_wire(plugin::View<plugin::Buffer> bytes) noexcept override;
  void plaintext(plugin::ByteView bytes) noexcept override;
  void secured(plugin::ByteView, plugin::ByteView) noexcept override {}
  uint64_t write();
  plugin::ByteView read(size_t room, Scratch* scratch);
  void stop(plugin::Status why);

  const int fd_;
  plugin::Filter* const filter_;
  plugin::FilterEnd* const end_;
  std::atomic<bool> is_taken_back_ = false;

  // Held by the thread while it serves the socket. The loop takes it only in take_back().
  std::mutex io_mutex_;
  BufferQueue unencrypted_, wire_;
  uint64_t unreported_ = 0;  // of the bytes in these queues, counted as plaintext
  std::vector<uint8_t>* decrypted_ = nullptr;
  bool is_readable_ = false;
  bool is_stopped_ = false;
  plugin::Status error_;

  // Never held across a system call. Taken after io_mutex_.
  alignas(64) std::mutex mutex_;
  BufferQueue to_send_;
  std::vector<uint8_t> received_;
  uint64_t sent_ = 0;
  bool reports_sent_ = false;
  bool has_stopped_ = false;
  bool is_scheduled_ = false;  // the thread will look at it
  bool is_reported_ = false;   // the loop will collect
  bool waits_for_room_ = false;
};

}  // namespace quorate::host
