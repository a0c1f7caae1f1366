// Takes a snapshot's chunks, and fills an empty engine with what they hold.
#pragma once

#include <string>
#include <vector>

#include "quorate/plugin/storage.h"
#include "snapshot/chunk.h"

namespace quorate::snapshot {

// [serial], any thread; add() blocks. Until the end has come, the engine has no state record, and nobody
// takes it for whole. Only one chunk, and a value that is longer than one, are in memory.
class Loader {
 public:
  // `store` is borrowed, empty, and opened with mvcc::kKeyspaces. Null: everything is checked and nothing is
  // kept.
  explicit Loader(plugin::Store* store, bool index_records = false)
      : store_(store), index_records_(index_records) {}

  // The next chunk. With the end everything is synced. Errors: corruption (damaged, foreign, out of order,
  // not what a store holds), incompatible, or the engine's own. After one the engine is of no use.
  plugin::Status add(plugin::ByteView bytes);

  uint64_t next() const { return next_; }  // the number of the chunk that add() wants
  uint64_t records() const { return entries_[mvcc::kRecordsKeyspace]; }  // so far
  uint64_t digest() const { return digest_; }                            // as mvcc::Recovered has it
  bool complete() const { return is_complete_; }
  // REQUIRES: next() > 0; complete().
  const Head& head() const { return head_; }

 private:
  struct Batch {
    std::vector<plugin::WriteOp> operations;
    std::string value;  // that came in parts, the last one with this chunk
  };
  plugin::Status add_entries(plugin::ByteView body);
  plugin::Status collect(const EntryPart& entry, Batch* batch);
  plugin::Status check_order(const EntryPart& entry);
  plugin::Status finish(plugin::ByteView body);
  plugin::Status write(const std::vector<plugin::WriteOp>& operations);

  plugin::Store* const store_;
  const bool index_records_;
  uint64_t next_ = 0;
  uint64_t stream_ = 0;
  uint64_t digest_ = 0;
  plugin::Mark mark_ = 0;
  Head head_;
  std::array<uint64_t, mvcc::kKeyspaces> entries_{};
  uint32_t keyspace_ = 0;  // of the last entry, and its key
  std::string key_;
  std::string part_;      // of a value that is not whole yet ...
  uint64_t part_of_ = 0;  // ... and will have this size; 0: there is none
  bool is_complete_ = false;
};

}  // namespace quorate::snapshot
