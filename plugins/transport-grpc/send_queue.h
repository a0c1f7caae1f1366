// The messages of one call that wait for the peer's window.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "quorate/plugin/transport_support.h"

namespace quorate::grpc {

inline uint64_t total_size(plugin::View<plugin::Buffer> pieces) {
  uint64_t size = 0;
  for (const plugin::Buffer& piece : pieces) size += piece.size();
  return size;
}

class SendQueue {
 public:
  // Adds a message: its five-byte prefix and a reference to each piece.
  void push(plugin::View<plugin::Buffer> pieces, uint64_t message_size);
  // The same in two steps: the prefix of a message of that size, then its bytes.
  void begin(uint64_t message_size) { push({}, message_size, 5); }
  void append(plugin::View<plugin::Buffer> pieces);
  // Moves the first `size` bytes to `out`: pieces of at least `share_threshold` are shared. REQUIRES: size <=
  // bytes().
  void take(uint64_t size, uint64_t share_threshold, plugin::Output* out);
  uint64_t bytes() const { return queued_ == nullptr ? 0 : queued_->bytes; }
  void clear();  // keeps the memory
  // Frees the memory of an empty queue, unless a message is incomplete.
  void release() {
    if (queued_ != nullptr && queued_->message_left == 0) queued_.reset();
  }
  // Those of bytes() that belong to the first message. All of them, if the body has no messages.
  // REQUIRES: no take() so far has crossed the end of a message.
  uint64_t first_message_bytes();

 private:
  struct Piece {
    plugin::Buffer buffer;
    uint32_t message_size;  // of the message that starts here
    uint32_t prefix_size;   // 5 where a message starts, else 0
  };
  struct Queued {
    std::vector<Piece> pieces;
    uint64_t first = 0;   // pieces before it are gone
    uint64_t offset = 0;  // into the first piece, its prefix included
    uint64_t bytes = 0;
    uint64_t loose = 0;         // small pieces at the end, each with a buffer of its own
    uint64_t message_left = 0;  // of the first message; 0: not looked up yet
    bool has_messages = false;
    void pop();
    void pack();
  };
  void push(plugin::Buffer buffer, uint64_t message_size, uint32_t prefix_size) {
    if (queued_ == nullptr) queued_ = std::make_unique<Queued>();
    queued_->has_messages |= prefix_size != 0;
    queued_->bytes += prefix_size + buffer.size();
    queued_->loose = buffer.size() <= kSmall ? queued_->loose + 1 : 0;
    queued_->pieces.push_back({std::move(buffer), static_cast<uint32_t>(message_size), prefix_size});
    if (queued_->loose == kMany) queued_->pack();
  }
  // Answers of some dozen bytes take five times as much with what belongs to each: those that a client leaves
  // unread are put together.
  static constexpr uint64_t kSmall = 128, kMany = 64;
  std::unique_ptr<Queued> queued_;
};

}  // namespace quorate::grpc
