// A session's memory: the incomplete message of a request body, and output that waits for the socket.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/plugin/transport.h"

namespace quorate::http {

// Allocates at most twice what has arrived, whatever length the client announced.
class MessageBuffer {
 public:
  // `expected`: an upper bound of the final size.
  void append(std::string_view data, uint64_t expected) {
    if (size_ + data.size() > buffer_.size()) {
      uint8_t* fill = nullptr;
      const uint64_t capacity = std::max(size_ + data.size(), std::min(2 * buffer_.size(), expected));
      plugin::Buffer larger = plugin::Buffer::allocate(capacity, &fill);
      if (size_ != 0) std::memcpy(fill, fill_, size_);
      buffer_ = std::move(larger);
      fill_ = fill;
    }
    std::memcpy(fill_ + size_, data.data(), data.size());
    size_ += data.size();
  }
  plugin::Buffer take() { return std::exchange(buffer_, plugin::Buffer()).slice(0, std::exchange(size_, 0)); }
  uint64_t size() const { return size_; }
  uint64_t memory() const { return buffer_.size(); }

 private:
  plugin::Buffer buffer_;
  uint8_t* fill_ = nullptr;
  uint64_t size_ = 0;
};

// Copies small pieces side by side and shares large ones. Holds no memory while it is empty.
class OutputQueue {
 public:
  void add(std::string_view data) {
    if (tail_.empty()) tail_.reserve(std::max(kFirstCapacity, data.size()));
    tail_ += data;
    bytes_ += data.size();
    if (tail_.size() >= kShared) seal();
  }
  void add(const plugin::Buffer& buffer) {
    if (buffer.size() < kShared) return add(std::string_view(buffer.chars(), buffer.size()));
    seal();
    pieces_.push_back(buffer);
    bytes_ += buffer.size();
  }
  // Gives the connection up to `limit` bytes.
  void send(plugin::Connection* connection, uint64_t limit) {
    if (bytes_ == 0 || limit == 0) return;
    seal();
    size_t whole = 0;
    uint64_t size = 0;
    while (whole < pieces_.size() && pieces_[whole].size() <= limit - size) size += pieces_[whole++].size();
    if (whole != 0) connection->send({pieces_.data(), whole});
    if (whole == pieces_.size()) return clear();
    pieces_.erase(pieces_.begin(), pieces_.begin() + static_cast<int64_t>(whole));
    plugin::Buffer& next = pieces_.front();
    const plugin::Buffer part = next.slice(0, limit - size);
    if (!part.empty()) connection->send({&part, 1});
    next = next.slice(part.size(), next.size() - part.size());
    bytes_ -= limit;
  }
  void clear() {
    pieces_ = std::vector<plugin::Buffer>();
    std::string().swap(tail_);
    bytes_ = 0;
  }
  uint64_t bytes() const { return bytes_; }

 private:
  static constexpr size_t kShared = 4096, kFirstCapacity = 512;
  void seal() {
    if (!tail_.empty()) pieces_.push_back(plugin::Buffer::copy_of({tail_.data(), tail_.size()}));
    tail_.clear();
  }

  std::vector<plugin::Buffer> pieces_;
  std::string tail_;
  uint64_t bytes_ = 0;
};

}  // namespace quorate::http
