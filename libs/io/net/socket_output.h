// The writing side of a socket: the bytes that wait for it, and whether their sender should wait too.
//
// Bytes leave in the order in which they were pushed. The sender is asked to wait when the socket is full or
// the queue has reached its limit, and is then woken exactly once. The limit is the listener's send mark, but
// it shrinks for clients while much is queued for all of them together.
//
// The front of the queue can be lent to the SendHelper's thread. More may be pushed meanwhile, but nothing
// may be written or dropped, and the descriptor must stay open.
//
// [loop] Internal to net. It does not own the descriptor.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "base/assert.h"
#include "libs/io/net/buffer_queue.h"
#include "libs/io/net/send_helper.h"

namespace quorate::host {

class SocketOutput {
 public:
  // What an I/O thread needs to go on.
  struct Handoff {
    BufferQueue ready;
    uint64_t limit = 0;
  };

  explicit SocketOutput(uint64_t send_mark) : limit_(send_mark) {}
  explicit SocketOutput(Handoff handoff)
      : ready_(std::move(handoff.ready)), queued_(ready_.bytes()), limit_(handoff.limit) {}

  // Keeps queued() included in `total` from now on. Only the connections of clients do that.
  void count_in(uint64_t* total) {
    QUORATE_ASSERT(total_ == nullptr, "an output is counted once");
    total_ = total;
    *total_ += queued_;
  }

  // All that is not sent, which includes plaintext that waits for its encryption elsewhere.
  uint64_t queued() const { return queued_; }
  // The pieces that the socket could take now.
  size_t ready_pieces() const { return ready_.pieces(); }
  bool is_blocked() const { return is_blocked_; }
  bool is_lent() const { return is_lent_; }
  const SendHelper::Job& job() const { return job_; }
  void prefetch() const;

  // `piece` must not be empty.
  void push(const plugin::Buffer& piece) {
    add_queued(piece.size());
    ready_.push(piece);
  }
  void add_plaintext(uint64_t bytes) { add_queued(bytes); }
  void remove_plaintext(uint64_t bytes) { remove_queued(bytes); }

  // ---- Backpressure
  // The sender has pushed all that it has for now.
  void check_limit() {
    if (queued_ >= limit_) wakeup_due_ = true;
  }
  // Returns what the sender is to compare with the send mark, which may be more than queued(). This is no
  // mere query: it updates the limit, and a sender that has to wait must get a wakeup.
  uint64_t report_backlog(uint64_t send_mark);
  // Returns true once, when a sender that had to wait should go on.
  bool take_wakeup(uint64_t send_mark) {
    return !is_blocked_ && queued_ <= send_mark / 2 && std::exchange(wakeup_due_, false);
  }
  // The socket is writable again. Returns whether it was full.
  bool unblock() { return std::exchange(is_blocked_, false); }

  // ---- Sending. Results are the bytes that the socket has taken, or -errno.
  // Makes one system call. After -EAGAIN the output is blocked.
  int64_t write(int fd);
  // Leaves that system call to the SendHelper, unless it has enough to do.
  void lend(int fd, SendHelper& helper);
  // Ends the loan, and sends here if the SendHelper has not begun. Returns nothing while it is sending.
  // -EAGAIN does not block the output, since the event that would unblock it may have passed.
  std::optional<int64_t> collect(SendHelper& helper);

  // Drops everything. If the output is lent, it first waits for `helper`, which may otherwise be null.
  void clear(SendHelper* helper);
  // Leaves this output empty. No plaintext may be waiting.
  Handoff hand_off();

 private:
  void add_queued(uint64_t bytes) {
    queued_ += bytes;
    if (total_ != nullptr) *total_ += bytes;
  }
  void remove_queued(uint64_t bytes) {
    QUORATE_ASSERT(bytes <= queued_, "only queued bytes leave");
    queued_ -= bytes;
    if (total_ != nullptr) *total_ -= bytes;
  }
  void drop_sent(int64_t result);

  BufferQueue ready_;
  uint64_t queued_ = 0;
  uint64_t limit_;
  uint64_t* total_ = nullptr;
  SendHelper::Job job_;
  bool is_blocked_ = false;
  bool wakeup_due_ = false;
  bool is_lent_ = false;
};

}  // namespace quorate::host
