// Cuts the bytes of one call's DATA frames into gRPC messages.
//
// Memory: never more than twice what has arrived (plus a constant), whatever length a prefix announces; bytes
// that core has given no credit for stay raw in one block that the stream's window bounds.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "quorate/plugin/http.h"

namespace quorate::grpc {

class MessageReader {
 public:
  enum class Outcome : uint32_t {
    kNeedMore = 0,
    kMessage = 1,
    kTooLarge = 2,    // announced() tells the length
    kCompressed = 3,  // the compressed flag is set, and no encoding was named
    kBadFlag = 4,     // neither 0 nor 1; flag() tells
  };

  // Takes bytes from *data up to the end of one message, which goes to *message, and moves *data and *size
  // on.
  Outcome feed(const uint8_t** data, uint64_t* size, uint64_t max_message, plugin::Buffer* message);
  // True when the bytes so far end in the middle of a message.
  bool inside_message() const { return prefix_size_ != 0; }
  bool knows_length() const { return prefix_size_ == sizeof prefix_; }
  uint32_t announced() const;  // REQUIRES: knows_length()
  uint8_t flag() const { return prefix_[0]; }

  // From now on a message may have the compressed flag; flag() tells after feed() has returned it.
  void accept_compressed() { accepts_compressed_ = true; }
  // Keeps a complete compressed message until there is memory to decompress it. feed() is not called
  // meanwhile.
  void park(plugin::Buffer message) { rest().parked = std::move(message); }
  plugin::ByteView parked() const { return rest_ == nullptr ? plugin::ByteView() : rest_->parked.view(); }
  plugin::Buffer unpark();

  // From now on the bytes are the body of a plain HTTP request, and `reader` says where its messages end. A
  // long message counts as announced with `max_size`.
  void read_http_body(plugin::HttpReader* reader, uint32_t max_size) {
    http_ = reader;
    max_http_size_ = max_size;
    prefix_[0] = 0;
  }
  bool is_http() const { return http_ != nullptr; }
  // The message so far. REQUIRES: inside_message(), and some of its bytes have arrived.
  plugin::Buffer take_message();

  // Bytes kept raw until there is credit again.
  void hold(const uint8_t* data, uint64_t size);
  uint64_t held() const { return rest_ == nullptr ? 0 : rest_->held.size() - rest_->held_offset; }
  const uint8_t* held_data() const { return rest_->held.data() + rest_->held_offset; }  // REQUIRES: held()
  void drop_held(uint64_t size);

  uint64_t memory() const {
    return rest_ == nullptr ? 0
                            : sizeof(Rest) + rest_->capacity + rest_->held.capacity() + rest_->parked.size();
  }
  void reset();

 private:
  // What there is only in the middle of a message that did not come in one piece, or while bytes are held.
  struct Rest {
    plugin::Buffer partial;   // the message so far
    uint8_t* fill = nullptr;  // its bytes
    uint64_t filled = 0;
    uint64_t capacity = 0;
    std::vector<uint8_t> held;
    uint64_t held_offset = 0;
    plugin::Buffer parked;
  };
  Outcome read_prefix(const uint8_t** data, uint64_t* size, uint64_t max_message);
  Outcome feed_http(const uint8_t** data, uint64_t* size, plugin::Buffer* message);
  void grow(uint64_t at_least);
  void drop_partial();
  uint64_t filled() const { return rest_ == nullptr ? 0 : rest_->filled; }
  Rest& rest() {
    if (rest_ == nullptr) rest_ = std::make_unique<Rest>();
    return *rest_;
  }

  std::unique_ptr<Rest> rest_;
  plugin::HttpReader* http_ = nullptr;  // the call holds the reference
  uint32_t max_http_size_ = 0;
  uint8_t prefix_[5] = {};
  uint8_t prefix_size_ = 0;
  bool accepts_compressed_ = false;
};

}  // namespace quorate::grpc
