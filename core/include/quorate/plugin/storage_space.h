// An optional interface of a Store, for engines that free the space of deleted entries only by rewriting
// files.
//
// Such an engine sees a deletion as a few bytes, whatever the size of the deleted value, so its own
// compaction can leave any amount of garbage in place. The core knows how much is live, and tells it.
#pragma once

#include "quorate/plugin/storage.h"

namespace quorate::plugin {

// Obtained with Store::query(kId), and owned by the store.
class SpaceReclaimer {
 public:
  static constexpr const char* kId = "quorate.storage.reclaim/1";

  // [serial, beside all calls of the store; may block] `live_bytes` is the sum of the sizes of the keys and
  // values in keyspace 0, give or take recent batches. If the files take much more, the engine does a part
  // of the work to free it, for about a second at most. It sets *more to 1 to be called again at once, or
  // to 0 to be called in about a second. The contents do not change.
  // Errors: those of Store::compact().
  virtual Status reclaim(uint64_t live_bytes, uint32_t* more) noexcept = 0;

 protected:
  ~SpaceReclaimer() = default;
};

}  // namespace quorate::plugin
