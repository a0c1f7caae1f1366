// The options with which mvcc::Store is opened, what it finds then, and the states of its engine.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/types.h"
#include "quorate/plugin/storage.h"
#include "quorate/runtime.h"

namespace quorate::telemetry {
struct StoreMetrics;
}

namespace quorate::mvcc {

// What open() found, for the node to restore its other state from.
struct Recovered {
  Index applied;
  Term applied_term;
  int64_t revision = 1;
  int64_t compacted = -1;  // never, as etcd reports it
  uint64_t keys = 0;
  std::vector<std::pair<std::string, std::string>> meta;  // the node's own meta records, by key
  uint64_t digest = 0;  // the sum of digest_of() over all records, if their values were read
};

struct StoreOptions {
  uint64_t cache_bytes = 224u << 20;          // budget of the record cache
  uint64_t sync_bytes = 32u << 20;            // the engine is synced every so many bytes ...
  uint64_t sync_interval_ns = 5'000'000'000;  // ... or so often ...
  uint64_t sync_entries = 0;                  // ... or after so many entries; 0: however many they are ...
  uint64_t sync_pause_ns = 0;                 // ... but for them alone not so soon after the last time
  uint64_t write_bytes = 256u << 10;          // the writer wakes at so many bytes ...
  uint64_t write_interval_ns = 10'000'000;    // ... or after so long
  uint32_t compaction_batch = 1000;           // records removed per slice
  uint64_t compaction_pause_ns = 10'000'000;  // between slices
  uint64_t load_run = 128u << 10;             // records, at most, that a start sorts at once
  uint64_t engine_range = 256u << 20;         // bytes, on average, that the engine compacts at once
  uint64_t order_bytes = 4u << 20;            // to sort a range in
  uint64_t scrub_interval_ns = 0;             // between the steps that verify the engine's data; 0: never
  uint64_t scrub_pass_ns =
      86'400'000'000'000;  // a large store shortens that interval to be done in this time
  // Whether the engine is to hold index records; open() converts it. Empty: as it is found.
  std::optional<bool> index_records;
  bool is_volatile = false;  // the engine has kCapVolatile: batches are released once written
  // Given each newly opened engine before anything is read from it: for a volatile one, what core has kept.
  std::function<plugin::Status(plugin::Store*)> load;
  // Optional: an error refuses what open() has found. Until then the engine is open for reading only, if it
  // can be. Where that finds no database, this is asked whether an empty one would do.
  std::function<plugin::Status(const Recovered&)> accept;
  std::function<plugin::Status()> before_writing;    // optional; runs before open() may change a file
  bool checks_values = false;                        // open() reads them despite index records
  std::shared_ptr<telemetry::StoreMetrics> metrics;  // counted on the loop; may be null
  Clock* stopwatch = nullptr;                        // times work for them; null: the executor's clock
  uint32_t worker_threads = 0;                       // of Lane::kEncode; 0: the loop copies records
  uint64_t cold_read_bytes = 2u << 20;               // that are read from the engine at a time
  // If it is below cache_bytes, the cache exceeds it only as far as the live records need.
  uint64_t min_cache_bytes = UINT64_MAX;
  uint64_t part_bytes = 2u << 20;         // an entry in parts starts another batch after so many bytes ...
  uint64_t unsynced_bytes = 128u << 20;   // ... and pauses while so many are not synced; above sync_bytes
  bool compaction_follows_writes = true;  // it skips pauses, to remove twice what is superseded meanwhile
  std::function<void()> on_open_step;     // optional; open() has read some more records
};

// What writes to the engine meet. Below kFailed the store goes on: batches are kept, reads served, and the
// engine is reopened and given what it lacks until it is healthy again.
enum class EngineState : uint32_t {
  kHealthy,
  kNoSpace,     // waiting for disk space
  kFailed,      // final: it lost more than is kept; the node must rebuild its state from the log
  kRecovering,  // an I/O error; being reopened
};

}  // namespace quorate::mvcc
