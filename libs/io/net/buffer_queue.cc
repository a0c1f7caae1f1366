#include "libs/io/net/buffer_queue.h"

#include <algorithm>
#include <iterator>

namespace quorate::host {

using plugin::Buffer;

std::span<iovec> BufferQueue::gather(std::span<iovec> into) const {
  const size_t count = std::min(pieces(), into.size());
  for (size_t i = 0; i < count; ++i) {
    const Buffer& piece = pieces_[begin_ + i];
    into[i] = {const_cast<uint8_t*>(piece.data()), piece.size()};
  }
  return into.first(count);
}

void BufferQueue::drop(uint64_t bytes) {
  constexpr size_t kCapacityToKeep = 64, kGoneToErase = 1024;
  bytes_ -= bytes;
  while (bytes != 0) {
    Buffer& piece = pieces_[begin_];
    if (bytes < piece.size()) {
      piece = piece.slice(bytes, piece.size() - bytes);
      break;
    }
    bytes -= piece.size();
    piece = Buffer();
    ++begin_;
  }
  if (begin_ == pieces_.size()) {
    pieces_.clear();
    begin_ = 0;
    if (pieces_.capacity() > kCapacityToKeep) pieces_ = std::vector<Buffer>();  // frees, which {} would not
  } else if (begin_ > kGoneToErase && begin_ > pieces_.size() / 2) {
    pieces_.erase(pieces_.begin(), pieces_.begin() + static_cast<ptrdiff_t>(std::exchange(begin_, 0)));
  }
}

plugin::Status BufferQueue::encrypt_some(plugin::Filter* filter, plugin::FilterSink* sink) {
  constexpr uint64_t kBytesAtOnce = 64u << 10;
  constexpr size_t kPiecesAtOnce = 256;
  Buffer* const first = pieces_.data() + begin_;
  const size_t available = std::min(pieces(), kPiecesAtOnce);
  size_t count = 0;
  uint64_t bytes = 0;
  while (count < available && bytes < kBytesAtOnce) bytes += first[count++].size();
  Buffer whole;  // the last piece, while only a part of it stands in its place
  if (bytes > kBytesAtOnce) {
    whole = first[count - 1];
    first[count - 1] = whole.slice(0, whole.size() - (bytes - kBytesAtOnce));
    bytes = kBytesAtOnce;
  }
  plugin::Status status = filter->to_wire({first, count}, sink);
  if (!whole.empty()) first[count - 1] = std::move(whole);
  drop(bytes);
  return status;
}

}  // namespace quorate::host
