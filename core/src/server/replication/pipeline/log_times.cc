#include "server/replication/pipeline/log_times.h"

#include <algorithm>

namespace quorate::server {

void LogTimes::Batches::add(std::span<const raft::Entry> entries, Clock& stopwatch) {
  if (entries.empty()) return;
  const Batch added{entries.front().index, entries.back().index, stopwatch.monotonic_ns()};
  // With one write at a time, every batch finds the previous one taken.
  if (taken_ == 1 && batches_.size() == 1) {
    batches_.front() = added;
    taken_ = 0;
    return;
  }
  if (2 * taken_ >= batches_.size()) {
    batches_.erase(batches_.begin(), batches_.begin() + static_cast<ptrdiff_t>(taken_));
    taken_ = 0;
  }
  while (batches_.size() > taken_ && batches_.back().first >= added.first) batches_.pop_back();
  if (batches_.size() > taken_) batches_.back().last = std::min(batches_.back().last, added.first - 1);
  batches_.push_back(added);
}

uint64_t LogTimes::Batches::take(Index index) {
  for (; taken_ < batches_.size(); ++taken_) {
    const Batch& batch = batches_[taken_];
    if (batch.last < index) continue;  // a snapshot has replaced it
    if (batch.last == index) ++taken_;
    return batch.first <= index ? batch.time_ns : 0;
  }
  return 0;
}

}  // namespace quorate::server
