// Finds the records at or below the compacted revision that HashKV counts.
//
// These are the ones that a compaction at the hashed revision would keep. If it would keep nothing at all,
// etcd leaves its filter out, and so hashes what the last compaction has kept. A key that the hashed revision
// deletes and creates again counts as not kept in that decision.
//
// [loop] Private to mvcc.
#pragma once

#include "mvcc/hash/revision_set.h"
#include "mvcc/read/read_context.h"

namespace quorate::mvcc {

struct KeptRevisions {
  RevisionSet revisions;
  bool has_live_keys = false;  // at the hashed revision
  bool is_unfiltered = false;  // the revisions are those that the last compaction has kept
};

// Walks the index in slices. `done` runs before this returns if the index is small, and never if the store
// ends first. REQUIRES: a pin holds `compacted` until then.
void collect_kept_revisions(ReadContext& store, int64_t revision, int64_t compacted,
                            UniqueFunction<void(KeptRevisions)> done);

}  // namespace quorate::mvcc
