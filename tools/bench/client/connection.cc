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

void Connection::receive() {
  // The connections of a thread share a buffer, which stays in the cache. Only an unused rest is copied.
  constexpr size_t kReadSize = 1 << 18;
  thread_local std::string buffer;
  size_t size = 0;
  do {
    if (buffer.size() < in_.size() + kReadSize) buffer.resize(in_.size() + kReadSize);
    size = socket_.read(buffer.data() + in_.size(), kReadSize);
    if (size == 0) return;
    received_at_ = now_ns();
    in_.copy(buffer.data(), in_.size());
    const std::string_view bytes(buffer.data(), in_.size() + size);
    in_ = bytes.substr(consume(bytes));
  } while (socket_.has_buffered());
}

}  // namespace quorate::bench
