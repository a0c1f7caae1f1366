// Gives the engine again what it has lost and memory still has: records of a range of revisions that are
// missing, or fail their checksum, are written anew from the cache, from the kept batches, or, being
// deletions, from the index.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "mvcc/read/read_context.h"
#include "mvcc/scrub.h"

namespace quorate::mvcc {

// [loop] Walks the whole index, in slices; keeps itself alive until it is done, is dropped with the store.
class Mend : public std::enable_shared_from_this<Mend> {
 public:
  // Main revisions [from, to).
  Mend(ReadContext* store, EngineWriter* writer, int64_t from, int64_t to, Scrub::Mended done)
      : store_(*store), writer_(*writer), from_(from), to_(to), done_(std::move(done)) {}
  void start();

 private:
  void collect();
  void take(KeyEntry& entry);
  void read();
  void arrived(const std::vector<ColdReader::Answer>& answers);
  bool write_again(const FoundKey& item);
  void next();

  ReadContext& store_;
  EngineWriter& writer_;
  const int64_t from_, to_;
  Scrub::Mended done_;
  ReadPins::Pin pin_;
  std::string resume_;  // the key to go on at; empty: the beginning, or the end
  std::vector<FoundKey> items_;
  uint64_t bytes_ = 0;  // of their records
  uint64_t written_ = 0;
  std::string lost_;
};

}  // namespace quorate::mvcc
