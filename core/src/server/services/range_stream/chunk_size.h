// How large the next chunk of a RangeStream is. Each chunk can cost a trip to a worker thread, or several
// round trips to the leader. So chunks grow with what the client has taken.
//
// [loop]
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>

#include "runtime/in_pieces.h"

namespace quorate::server {

class ChunkSize {
 public:
  static constexpr int64_t kFirstKeys = 10;
  // etcd's chunks are as large as a request, but many clients may read none.
  static constexpr uint64_t kUsualBytes = 64U << 10;
  // Of a chunk in memory, until more is earned. A larger record comes alone, in pieces.
  static constexpr uint64_t kMaxBytes = 2 * kUsualBytes;

  // `responses` counts the member's long responses, which share `budget` bytes.
  ChunkSize(std::shared_ptr<uint64_t> responses, uint64_t budget)
      : in_pieces_(std::move(responses)), budget_(budget) {}

  // For a proxied stream, and for a client that is known to read.
  void grow_quickly() { grows_quickly_ = true; }
  void on_taken(uint64_t bytes) { taken_bytes_ += bytes; }
  // The stream has to wait for memory or for its caller's limit.
  void reset() { taken_bytes_ = 0; }

  uint64_t target_bytes() const {
    return std::max(earned_bytes(), std::min(kUsualBytes, in_pieces_.most_in_turn()));
  }
  uint64_t max_bytes() const {
    return std::max(2 * earned_bytes(), std::min(kMaxBytes, in_pieces_.most_in_turn()));
  }
  bool has_grown() const { return earned_bytes() > kMaxBytes; }
  // A page is asked for by its number of keys: doubled or halved if the last one was far from the target.
  // Never 0, which would mean no limit.
  int64_t next_keys(int64_t keys, uint64_t bytes) const {
    if (bytes < target_bytes() / 2 && keys < INT64_MAX / 2) keys *= 2;
    if (bytes > target_bytes() * 2) keys /= 2;
    return std::max<int64_t>(keys, 1);
  }

 private:
  // By default a stream grows so slowly that a socket's buffers earn it no more than kMaxBytes.
  uint64_t earned_bytes() const {
    return std::min<uint64_t>(
        {taken_bytes_ / (grows_quickly_ ? 1 : 32), budget_ / 2 / in_pieces_.responses(), 1U << 20});
  }

  const InPieces in_pieces_;
  const uint64_t budget_;
  uint64_t taken_bytes_ = 0;
  bool grows_quickly_ = false;
};

}  // namespace quorate::server
