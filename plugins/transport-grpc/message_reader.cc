#include "message_reader.h"

#include <algorithm>
#include <cstring>

namespace quorate::grpc {
namespace {
constexpr uint64_t kFirstBlock = 256;
}

uint32_t MessageReader::announced() const {
  if (is_http()) return filled() > kFirstBlock ? max_http_size_ : static_cast<uint32_t>(filled());
  return static_cast<uint32_t>(prefix_[1]) << 24 | static_cast<uint32_t>(prefix_[2]) << 16 |
         static_cast<uint32_t>(prefix_[3]) << 8 | prefix_[4];
}

MessageReader::Outcome MessageReader::read_prefix(const uint8_t** data, uint64_t* size,
                                                  uint64_t max_message) {
  while (prefix_size_<sizeof prefix_&& * size> 0) {
    prefix_[prefix_size_++] = *(*data)++;
    --*size;
  }
  if (prefix_size_ < sizeof prefix_) return Outcome::kNeedMore;
  if (max_message != 0 && announced() > max_message) return Outcome::kTooLarge;
  if (prefix_[0] == 1) return accepts_compressed_ ? Outcome::kMessage : Outcome::kCompressed;
  if (prefix_[0] != 0) return Outcome::kBadFlag;
  return Outcome::kMessage;
}

MessageReader::Outcome MessageReader::feed(const uint8_t** data, uint64_t* size, uint64_t max_message,
                                           plugin::Buffer* message) {
  if (is_http()) return feed_http(data, size, message);
  if (prefix_size_ < sizeof prefix_) {
    if (Outcome prefix = read_prefix(data, size, max_message); prefix != Outcome::kMessage) return prefix;
  }
  const uint64_t length = announced();
  const uint64_t take = std::min(*size, length - filled());
  const uint8_t* const from = *data;
  if (take == 0 && length != 0) return Outcome::kNeedMore;
  *data += take;
  *size -= take;
  if (take == length) {
    *message = plugin::Buffer::copy_of({from, take});
  } else {
    grow(filled() + take);
    std::memcpy(rest_->fill + rest_->filled, from, take);
    rest_->filled += take;
    if (rest_->filled < length) return Outcome::kNeedMore;
    *message = rest_->partial.slice(0, length);
    drop_partial();
  }
  prefix_size_ = 0;
  return Outcome::kMessage;
}

MessageReader::Outcome MessageReader::feed_http(const uint8_t** data, uint64_t* size,
                                                plugin::Buffer* message) {
  const uint64_t end = http_->find_message_end({*data, *size});
  const uint64_t take = end == 0 ? *size : std::min(end, *size);
  if (filled() + take > max_http_size_) return Outcome::kTooLarge;
  prefix_size_ = sizeof prefix_;
  grow(filled() + take);
  std::memcpy(rest_->fill + rest_->filled, *data, take);
  rest_->filled += take;
  *data += take;
  *size -= take;
  if (end == 0) return Outcome::kNeedMore;
  *message = take_message();
  return Outcome::kMessage;
}

plugin::Buffer MessageReader::take_message() {
  plugin::Buffer message = rest_->partial.slice(0, rest_->filled);
  drop_partial();
  prefix_size_ = 0;
  return message;
}

void MessageReader::drop_partial() {
  rest_->partial = plugin::Buffer();
  rest_->filled = rest_->capacity = 0;
  if (rest_->held.empty()) rest_.reset();
}

// The announced length is only an upper bound: what is allocated follows what has arrived.
void MessageReader::grow(uint64_t at_least) {
  Rest& r = rest();
  if (at_least <= r.capacity) return;
  uint64_t capacity = std::max({at_least, r.capacity * 2, kFirstBlock});
  if (!is_http() && r.capacity == 0 && announced() <= 2 * at_least) capacity = announced();  // saves a copy
  capacity = std::min<uint64_t>(capacity, is_http() ? max_http_size_ : announced());
  uint8_t* fill = nullptr;
  plugin::Buffer larger = plugin::Buffer::allocate(capacity, &fill);
  if (r.filled != 0) std::memcpy(fill, r.fill, r.filled);
  r.partial = std::move(larger);
  r.fill = fill;
  r.capacity = capacity;
}

void MessageReader::hold(const uint8_t* data, uint64_t size) {
  Rest& r = rest();
  if (r.held_offset != 0) {
    r.held.erase(r.held.begin(), r.held.begin() + static_cast<int64_t>(r.held_offset));
    r.held_offset = 0;
  }
  r.held.insert(r.held.end(), data, data + size);
}

void MessageReader::drop_held(uint64_t size) {
  if (size == 0) return;
  rest_->held_offset += size;
  if (rest_->held_offset < rest_->held.size()) return;
  rest_->held = std::vector<uint8_t>();  // frees, which {} would not
  rest_->held_offset = 0;
  if (rest_->capacity == 0) rest_.reset();
}

plugin::Buffer MessageReader::unpark() {
  plugin::Buffer message = std::move(rest_->parked);
  if (rest_->held.empty()) rest_.reset();
  return message;
}

void MessageReader::reset() {
  accepts_compressed_ = false;
  http_ = nullptr;
  prefix_size_ = 0;
  rest_.reset();
}

}  // namespace quorate::grpc
