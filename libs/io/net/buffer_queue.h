// Bytes that wait for a socket or a filter, as a queue of shared buffers. Internal to net.
#pragma once

#include <sys/uio.h>

#include <cstdint>
#include <span>
#include <vector>

#include "quorate/plugin/auth.h"

namespace quorate::host {

// [serial], any thread.
class BufferQueue {
 public:
  static constexpr size_t kPiecesPerSend = 64;

  bool empty() const { return bytes_ == 0; }
  uint64_t bytes() const { return bytes_; }
  size_t pieces() const { return pieces_.size() - begin_; }
  const void* storage() const { return pieces_.data(); }  // to prefetch

  // REQUIRES: the piece is not empty.
  void push(const plugin::Buffer& piece) {
    bytes_ += piece.size();
    pieces_.push_back(piece);
  }

  // Describes the first pieces, as many as fit, and returns the part of `into` that it filled.
  std::span<iovec> gather(std::span<iovec> into) const;
  // REQUIRES: bytes <= this->bytes().
  void drop(uint64_t bytes);

  // Removes up to 64 KiB from the front and passes them through the filter into `sink`, which must not be
  // this queue's. Large messages are thus encrypted piece by piece, and buffers that many watchers share are
  // not copied for those who do not read.
  plugin::Status encrypt_some(plugin::Filter* filter, plugin::FilterSink* sink);

 private:
  std::vector<plugin::Buffer> pieces_;
  size_t begin_ = 0;  // the pieces before it are gone
  uint64_t bytes_ = 0;
};

}  // namespace quorate::host
