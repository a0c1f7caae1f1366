// HashKV of a large, healthy store, on several threads. Private to mvcc.
#pragma once

#include <optional>

#include "mvcc/engine_session.h"
#include "mvcc/hash/revision_set.h"
#include "mvcc/ledger.h"

namespace quorate::mvcc {

struct ParallelHash {
  uint32_t seed = 0;  // the CRC of what precedes the records
  int64_t revision = 0, compacted = 0;
  const RevisionSet* kept = nullptr;  // the records up to `compacted` that count; lives as long as `done`
  uint32_t threads = 2;
  // Gets the number of records read so far. False ends the work.
  UniqueFunction<bool(uint64_t)> on_progress;
  // Nothing: it was ended, or met an error or damage. The serial hash then finds out which, and reports it.
  UniqueFunction<void(std::optional<uint32_t>)> done;
};

// [loop] Calls nothing back once `alive` has expired. REQUIRES: the engine has all of `hash.revision`.
void hash_in_parallel(Executor* executor, EngineSession& engine, const Ledger& ledger,
                      std::weak_ptr<bool> alive, ParallelHash hash);

}  // namespace quorate::mvcc
