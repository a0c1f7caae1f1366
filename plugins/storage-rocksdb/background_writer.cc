#include "background_writer.h"

#include <cstring>
#include <system_error>

namespace quorate::rocks {
namespace {

constexpr uint64_t kPageBytes = 4096;
constexpr uint64_t kMinBackgroundBytes = 64 << 10;  // less is a small table, or the end of one

}  // namespace

BackgroundWriter::~BackgroundWriter() {
  if (!thread_.joinable()) return;
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  thread_.join();
}

plugin::Status BackgroundWriter::write_at(uint64_t offset, plugin::ByteView bytes) {
  if (plugin::Status s = wait(); !s.ok()) return s;
  if (bytes.size < kMinBackgroundBytes || !prepare(bytes.size)) {
    const plugin::Status status = file_->write_at(offset, bytes);
    const std::lock_guard lock(mutex_);
    return status_ = status;
  }
  std::memcpy(buffer_.get(), bytes.data, bytes.size);
  {
    const std::lock_guard lock(mutex_);
    offset_ = offset;
    pending_bytes_ = bytes.size;
  }
  changed_.notify_all();
  return {};
}

plugin::Status BackgroundWriter::wait() {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return pending_bytes_ == 0; });
  return status_;
}

// False: there is no memory or no thread.
bool BackgroundWriter::prepare(uint64_t size) {
  if (size > capacity_) {
    const uint64_t capacity = (size + kPageBytes - 1) / kPageBytes * kPageBytes;
    buffer_.reset(static_cast<uint8_t*>(std::aligned_alloc(kPageBytes, capacity)));
    capacity_ = buffer_ ? capacity : 0;
    if (!buffer_) return false;
  }
  try {
    if (!thread_.joinable()) thread_ = std::thread([this] { run(); });
  } catch (const std::system_error&) {
    return false;
  }
  return true;
}

void BackgroundWriter::run() {
  std::unique_lock lock(mutex_);
  for (;;) {
    changed_.wait(lock, [this] { return pending_bytes_ != 0 || stopping_; });
    if (pending_bytes_ == 0) return;
    const uint64_t offset = offset_, size = pending_bytes_;
    lock.unlock();
    const plugin::Status status = file_->write_at(offset, {buffer_.get(), size});
    lock.lock();
    status_ = status;
    pending_bytes_ = 0;
    changed_.notify_all();
  }
}

}  // namespace quorate::rocks
