// Finished reads of history. Watchers of the same keys that are a little further behind go on from these,
// until they meet the first one and share its reads.
//
// [loop] Internal to watch.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <tuple>
#include <vector>

#include "runtime/scope.h"
#include "watch/events.h"

namespace quorate::watch {

// A watcher's group, its options and a revision. Watchers that agree in the first two can share events.
using Position = std::tuple<uintptr_t, int, int64_t>;

struct FinishedRead {
  Position from;
  int64_t end = 0;      // it has every event before this revision, and perhaps some of it
  int64_t current = 0;  // the store's revision at the time
  uint64_t began_ns = 0;
  std::vector<EventRef> events;
};

class KeptReads {
 public:
  using Ref = std::shared_ptr<const FinishedRead>;

  // A read is kept for `max_age_ns` at most.
  KeptReads(Executor* executor, uint64_t max_age_ns) : executor_(executor), max_age_ns_(max_age_ns) {}

  // Drops the oldest others until all fit into `max_bytes`.
  void add(const Ref& read, uint64_t max_bytes);
  // A read that has the revision at `position`, or null.
  Ref find(const Position& position) const;
  // Must be called when a group ends, because its address is reused.
  void forget(uintptr_t group);
  void clear();

 private:
  struct Kept {
    Ref read;
    uint64_t bytes = 0, until_ns = 0;
  };
  using Index = std::map<Position, std::list<Kept>::iterator>;

  Index::iterator drop(Index::iterator at);
  void drop_oldest() { drop(index_.find(kept_.front().read->from)); }
  void drop_expired();

  Executor* const executor_;
  const uint64_t max_age_ns_;
  Scope scope_{executor_};
  std::list<Kept> kept_;  // oldest first
  Index index_;
  uint64_t bytes_ = 0;
  bool has_timer_ = false;
};

}  // namespace quorate::watch
