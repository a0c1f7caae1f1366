// Has the engine give its unused space back, for one request after the other.
//
// [loop] Private to mvcc.
#pragma once

#include <deque>
#include <vector>

#include "mvcc/compaction.h"
#include "mvcc/scrub.h"

namespace quorate::mvcc {

class Defragmenter {
 public:
  // All are borrowed.
  Defragmenter(Runtime runtime, const StoreOptions& options, const State& state,
               const HistoryCompaction& compaction, EngineSession& engine, EngineWriter& writer, Scrub& scrub)
      : runtime_(runtime),
        options_(options),
        state_(state),
        compaction_(compaction),
        engine_(engine),
        writer_(writer),
        scrub_(scrub) {}

  // As Store::compact_engine().
  void add(UniqueFunction<bool()> wanted, UniqueFunction<void(plugin::Status)> done);
  bool is_running() const { return !requests_.empty(); }
  void end_callbacks() { scope_.close(); }

 private:
  struct Request {
    UniqueFunction<bool()> wanted;
    UniqueFunction<void(plugin::Status)> done;
    size_t range = 0;              // the next one
    std::vector<int64_t> borders;  // between the ranges
    uint64_t began_ns = 0;
  };

  void begin(int64_t compacted);
  void compact_next_range();
  void finish(const plugin::Status& status);

  const Runtime runtime_;
  const StoreOptions& options_;
  const State& state_;
  const HistoryCompaction& compaction_;
  EngineSession& engine_;
  EngineWriter& writer_;
  Scrub& scrub_;
  Scope scope_{runtime_.executor};
  std::deque<Request> requests_;  // the first is under way
};

}  // namespace quorate::mvcc
