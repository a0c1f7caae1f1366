#include "mvcc/store_parts.h"

#include <algorithm>

#include "mvcc/mend.h"

namespace quorate::mvcc {
namespace {

StoreOptions with_defaults(StoreOptions options, const Runtime& runtime) {
  if (options.metrics == nullptr) options.metrics = std::make_shared<telemetry::StoreMetrics>();
  if (options.stopwatch == nullptr) options.stopwatch = &runtime.executor->clock();
  return options;
}

}  // namespace

StoreParts::StoreParts(Runtime of, EngineLocation location, StoreOptions store_options,
                       Store::Events store_events)
    : runtime(of),
      options(with_defaults(std::move(store_options), of)),
      events(std::move(store_events)),
      engine(runtime, std::move(location), options, events),
      scrub(runtime, &engine, &writer, options, &compaction.logical_size(),
            [this](int64_t from, int64_t to, Scrub::Mended done) {
              std::make_shared<Mend>(&reads, &writer, from, to, std::move(done))->start();
            }) {}

void StoreParts::end_callbacks() {
  compaction.end_callbacks();
  defragmenter.end_callbacks();
  reads.end_callbacks();
  scrub.end_callbacks();
  reclaim_timer.end_callbacks();
  writer.end_callbacks();
  engine.end_callbacks();
}

void StoreParts::maintain_cache() {
  if (options.min_cache_bytes < options.cache_bytes) {
    const uint64_t budget = cache.budget();
    const uint64_t wanted =
        std::clamp(cache_sweep.needed_bytes(), options.min_cache_bytes, options.cache_bytes);
    // Not for every small delete, since mapping a slab again is costly.
    if (wanted > budget || wanted < budget - budget / 16) cache.set_budget(wanted);
  }
  cache_sweep.advance();
}

}  // namespace quorate::mvcc
