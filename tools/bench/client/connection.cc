#include "client/connection.h"

#include "base.h"

namespace quorate::bench {

bool Connection::flush() {
  while (sent_ < out_.size()) {
    const size_t size = socket_.write(std::string_view(out_).substr(sent_));
    if (size == 0) break;
    sent_ += size;
  }
  if (sent_ >= out_.size() / 2) {
    out_.erase(0, sent_);
    sent_ = 0;
  }
  return out_.empty();
}

// A loop iteration takes as long as its responses do. If it read once from each socket, a list beside
// many writers would advance by only kReadSize in each iteration.
void Connection::receive() {
  // The connections of a thread share a buffer, which stays in the cache. Only an unused rest is copied.
  constexpr size_t kReadSize = 1 << 18, kMaxReads = 16;
  thread_local std::string buffer;
  for (size_t reads = 1;; ++reads) {
    if (buffer.size() < in_.size() + kReadSize) buffer.resize(in_.size() + kReadSize);
    const size_t size = socket_.read(buffer.data() + in_.size(), kReadSize);
    if (size == 0) return;
    received_at_ = now_ns();
    in_.copy(buffer.data(), in_.size());
    const std::string_view bytes(buffer.data(), in_.size() + size);
    in_ = bytes.substr(consume(bytes));
    if (!socket_.has_buffered() && (size < kReadSize || reads >= kMaxReads)) return;
  }
}

}  // namespace quorate::bench
