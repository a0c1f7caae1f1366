// Writes to a file on a thread of its own, one write at a time.
//
// A direct write returns only when the disk has the data. RocksDB would build a table's next blocks after
// that, and so use the CPU and the disk in turns. With this, it uses both at once.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <cstdlib>
#include <memory>
#include <mutex>
#include <thread>

#include "quorate/plugin/host.h"

namespace quorate::rocks {

// [serial] The first error of a write is the result of all later calls. Nobody else may use the file between
// write_at() and wait().
class BackgroundWriter {
 public:
  explicit BackgroundWriter(plugin::Ref<plugin::File> file) : file_(std::move(file)) {}
  ~BackgroundWriter();  // waits for the last write
  BackgroundWriter(const BackgroundWriter&) = delete;
  BackgroundWriter& operator=(const BackgroundWriter&) = delete;

  // Waits for the previous write, copies `bytes`, and starts to write them.
  plugin::Status write_at(uint64_t offset, plugin::ByteView bytes);
  plugin::Status wait();

 private:
  bool prepare(uint64_t size);
  void run();

  const plugin::Ref<plugin::File> file_;
  std::unique_ptr<uint8_t, void (*)(void*)> buffer_{nullptr, std::free};  // aligned for direct I/O
  uint64_t capacity_ = 0;
  std::thread thread_;
  std::mutex mutex_;  // guards the rest
  std::condition_variable changed_;
  uint64_t offset_ = 0;
  uint64_t pending_bytes_ = 0;  // while not 0, the buffer is the thread's
  bool stopping_ = false;
  plugin::Status status_;
};

}  // namespace quorate::rocks
