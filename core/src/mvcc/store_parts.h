// Constructs and connects the parts of a store. Each refers only to those above it (ADR 41). The apply and
// the start change several of them; a read gets only `reads`.
//
// [loop] Private to mvcc.
#pragma once

#include "mvcc/cache_sweep.h"
#include "mvcc/defragmenter.h"
#include "mvcc/read/read_context.h"
#include "mvcc/reclaim_timer.h"

namespace quorate::mvcc {

struct StoreParts {
  StoreParts(Runtime of, EngineLocation location, StoreOptions store_options, Store::Events store_events);
  // Adapts the cache's budget to the live data, and advances the sweep. It ends views of the cache.
  void maintain_cache();
  // For Store::retire().
  void end_callbacks();

  const Runtime runtime;
  const StoreOptions options;  // its metrics and stopwatch are set
  Store::Events events;
  State state;
  EngineSession engine;
  EngineWriter writer{runtime, engine, options, events};
  KeyIndex index;
  RecordCache cache{std::min(options.cache_bytes, options.min_cache_bytes)};
  CacheSweep cache_sweep{index, cache};
  ReadPins pins;
  PrefixCounters prefix_counters;
  HistoryCompaction compaction{runtime, options, state, pins, index, cache, writer, prefix_counters};
  ReadContext reads{
      {runtime, options, state, index, cache, pins, writer.kept(), writer.ledger(), compaction, engine}};
  Scrub scrub;
  ReclaimTimer reclaim_timer{runtime, &engine, &compaction.logical_size()};
  Defragmenter defragmenter{runtime, options, state, compaction, engine, writer, scrub};
};

// Opens the engine, and rebuilds memory from it. Blocking. *bad_index_records: the error is theirs, so
// another store that rebuilds them may succeed.
plugin::Status recover(StoreParts& store, bool rebuild_index_records, Recovered* out,
                       bool* bad_index_records);

}  // namespace quorate::mvcc
