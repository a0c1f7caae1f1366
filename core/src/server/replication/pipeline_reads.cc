// The read barriers of the Pipeline.
#include <algorithm>

#include "base/mutant.h"
#include "server/replication/pipeline.h"

namespace quorate::server {

constexpr uint64_t kSlowReadIndexNs = 500'000'000;

void Pipeline::read_index(ReadWaiter waiter) { read_lease(0, std::move(waiter)); }

void Pipeline::read_lease(lease::LeaseId lease, ReadWaiter waiter) {
  if (parts_.scheduler.stop_error()) return waiter(parts_.scheduler.stop_error());
  read_queue_.push_back({std::move(waiter), now_ns() + parts_.patience_ns, lease});
  parts_.scheduler.schedule();
}

size_t Pipeline::waiting_reads() const {
  size_t count = read_queue_.size();
  for (const Reads& reads : reads_) count += reads.waiters.size();
  return count;
}

void Pipeline::expire_reads() {
  const uint64_t now = now_ns();
  auto at = std::find_if(read_queue_.begin(), read_queue_.end(),
                         [now](const Read& read) { return read.expires_ns > now; });
  std::vector<Read> expired(std::make_move_iterator(read_queue_.begin()), std::make_move_iterator(at));
  read_queue_.erase(read_queue_.begin(), at);
  parts_.metrics.failed_read_indexes += expired.size();
  for (Read& read : expired) read.waiter(api::rpc_error(api::Error::kTimeout));
}

bool Pipeline::ask_reads() {
  if (read_queue_.empty() || parts_.scheduler.stop_error()) return false;
  const uint64_t context = ++next_read_;
  if (!parts_.raft.read_index(context)) return false;  // no leader yet: asked again when there is one
  reads_.push_back({context, std::nullopt, std::exchange(read_queue_, {})});
  return true;
}

void Pipeline::handle_reads(raft::Ready& ready) {
  for (const raft::ReadState& read : ready.reads) {
    for (Reads& waiting : reads_) {
      if (waiting.context != read.context || waiting.index) continue;
      waiting.index = read.index;
      const uint64_t asked_ns = waiting.waiters.front().expires_ns - parts_.patience_ns;
      if (now_ns() - asked_ns > kSlowReadIndexNs) ++parts_.metrics.slow_read_indexes;
      if (read.index > applied()) answer_lease_reads(waiting);
      break;
    }
  }
  for (uint64_t context : ready.reads_failed) {
    auto at = std::find_if(reads_.begin(), reads_.end(),
                           [&](const Reads& waiting) { return waiting.context == context; });
    if (at == reads_.end()) continue;
    // A read has no effect: whoever leads next is asked.
    read_queue_.insert(read_queue_.begin(), std::make_move_iterator(at->waiters.begin()),
                       std::make_move_iterator(at->waiters.end()));
    reads_.erase(at);
    expire_reads();
  }
}

void Pipeline::answer_lease_reads(Reads& reads) {
  std::vector<ReadWaiter> due;
  std::erase_if(reads.waiters, [&](Read& read) {
    if (read.lease == 0 || lease_changes_.affect(read.lease, *reads.index)) return false;
    due.push_back(std::move(read.waiter));
    return true;
  });
  for (ReadWaiter& waiter : due) waiter(std::nullopt);
}

void Pipeline::answer_reads() {
  while (!reads_.empty() && reads_.front().index &&
         (*reads_.front().index <= applied() || QUORATE_MUTANT(14))) {
    Reads front = std::move(reads_.front());
    reads_.pop_front();
    for (Read& read : front.waiters) read.waiter(std::nullopt);
  }
}

}  // namespace quorate::server
