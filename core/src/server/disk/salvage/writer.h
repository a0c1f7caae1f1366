// Writes to an engine in batches of bounded size.
#pragma once

#include <deque>
#include <string>
#include <vector>

#include "mvcc/records.h"
#include "quorate/plugin/bytes.h"
#include "quorate/plugin/storage.h"

namespace quorate::server::salvage {

// A record as the engine stores it.
inline std::string with_checksum(std::string_view key, std::string_view record) {
  std::string stored = std::string(record).append(mvcc::kChecksumSize, '\0');
  mvcc::store_checksum(mvcc::record_checksum(as_bytes(key), as_bytes(record)),
                       reinterpret_cast<uint8_t*>(stored.data() + record.size()));
  return stored;
}

// [serial], blocking. After an error it writes nothing more.
class Writer {
 public:
  // `store` is borrowed, and new.
  explicit Writer(plugin::Store* store) : store_(store) {}

  void put(uint32_t keyspace, std::string_view key, std::string_view value) {
    add({plugin::WriteKind::kPut, keyspace, keep(key), keep(value)});
  }
  void remove(uint32_t keyspace, std::string_view key) {
    add({plugin::WriteKind::kDelete, keyspace, keep(key), {}});
  }
  // Adds the state record, and syncs. Returns the first error.
  plugin::Status finish(mvcc::State state) {
    state.batch = mark_ + 1;
    batch_.push_back(
        {plugin::WriteKind::kPut, mvcc::kMetaKeyspace, keep(mvcc::kStateKey), keep(state.encode())});
    flush();
    return status_.ok() ? store_->sync(mark_) : status_;
  }

 private:
  plugin::ByteView keep(std::string_view bytes) {
    batch_bytes_ += bytes.size();
    return as_bytes(kept_.emplace_back(bytes));
  }
  void add(const plugin::WriteOp& op) {
    constexpr size_t kBatchBytes = 1 << 20;
    batch_.push_back(op);
    if (batch_bytes_ >= kBatchBytes) flush();
  }
  void flush() {
    if (status_.ok()) status_ = store_->write({batch_.data(), batch_.size()}, ++mark_);
    batch_.clear();
    kept_.clear();
    batch_bytes_ = 0;
  }

  plugin::Store* const store_;
  std::vector<plugin::WriteOp> batch_;
  std::deque<std::string> kept_;  // the batch's keys and values
  size_t batch_bytes_ = 0;
  plugin::Mark mark_ = 0;
  plugin::Status status_;
};

}  // namespace quorate::server::salvage
