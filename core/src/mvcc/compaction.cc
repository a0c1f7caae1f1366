// Physical removal of what compaction has superseded: in slices, from queues that apply fills, so that it
// costs what it drops and nothing else.
#include "mvcc/compaction.h"

#include <algorithm>

#include "base/assert.h"
#include "base/buggify.h"
#include "telemetry/log.h"

namespace quorate::mvcc {
namespace {

// The removals of several slices reach the engine in one batch if the records are large. An LSM engine
// rewrites the newest values each time that it merges removals, and large values fill a table quickly.
constexpr uint64_t kLargeRecordBytes = 1024;  // on average
constexpr uint64_t kSlicesOfLargeRecords = 64;

}  // namespace

void HistoryCompaction::end_callbacks() {
  if (compaction_timer_ != 0) runtime_.executor->cancel(std::exchange(compaction_timer_, 0));
  scope_.close();
}

void HistoryCompaction::load(const std::function<void()>& add) {
  const size_t superseded = superseded_.size(), buried = buried_.size();
  add();
  auto sort_from = [](auto& queue, size_t first) {
    std::stable_sort(queue.begin() + static_cast<ptrdiff_t>(first), queue.end(),
                     [](const auto& a, const auto& b) { return a.due < b.due; });
  };
  sort_from(superseded_, superseded);
  sort_from(buried_, buried);
}

void HistoryCompaction::resume() {
  schedule_compaction(options_.compaction_pause_ns);
  if (dead_.empty()) return;
  when_scrubbed([log = runtime_.log, revision = state_.compacted] {
    log_info(log, "finished scheduled compaction", {{"compact-revision", revision}});
  });
}

void HistoryCompaction::begin() {
  if (!compaction_began_ns_) {
    compaction_began_ns_ = writer_.stopwatch().monotonic_ns();
    compaction_progress_.emplace(runtime_, "removing compacted records", "records");
    compaction_removed_ = steps_owed_ = 0;
    writer_.ledger().forget_removed();
  }
  schedule_compaction(0);
}

// Once for each revision, which may delete a key, put it, and delete it again: the first that compaction
// finds takes the entry away.
void HistoryCompaction::buried(KeyEntry* entry, int64_t due) {
  if (const OldVersions* older = entry->older) {
    for (uint32_t i = older->end; i > older->begin && older->at(i - 1)->main == due - 1; --i)
      if (older->at(i - 1)->tombstone != 0) return;
  }
  buried_.push_back({due, entry});
}

void HistoryCompaction::schedule_compaction(uint64_t delay_ns) {
  if (compaction_timer_ != 0) return;
  uint64_t due = runtime_.executor->clock().monotonic_ns() + delay_ns;
  // Never in this turn: what an apply of this turn named must stay until its answers have been asked for.
  compaction_timer_ = runtime_.executor->at(due, scope_.guard([this] {
    compaction_timer_ = 0;
    compaction_slice();
  }));
}

void HistoryCompaction::compaction_slice() {
  const uint64_t began_ns = writer_.stopwatch().monotonic_ns();
  const uint32_t most = buggify("mvcc: a compaction of one record") ? 1 : options_.compaction_batch;
  const int64_t due = state_.compacted;
  const int64_t limit = std::min(due, pins_.oldest());
  writer_.ledger().forget_before(limit);
  if (dead_.empty()) horizon_ = limit;
  uint32_t trimmed = 0;
  while (trimmed < most && compact_one(std::min(horizon_, limit), &trimmed)) {
  }
  const uint64_t removed = trimmed < most ? remove_records(most) : 0;
  if (trimmed + removed != 0) report_progress(removed);
  writer_.metrics().compacted_records += removed;
  writer_.metrics().compaction_pause.observe(writer_.stopwatch().monotonic_ns() - began_ns);
  const bool more = !dead_.empty() || (!superseded_.empty() && superseded_.front().due <= state_.compacted) ||
                    (!buried_.empty() && buried_.front().due <= state_.compacted);
  if (more)
    schedule_compaction(pause_after_slice(trimmed, removed, most) *
                        (buggify("mvcc: a compaction takes a break", 500'000) ? 100 : 1));
  else
    compaction_done();
}

void HistoryCompaction::report_progress(uint64_t removed) {
  if (!compaction_progress_) return;
  const auto count_due = [this](const std::deque<Superseded>& queue) {
    const auto is_due = [this](const Superseded& item) { return item.due <= state_.compacted; };
    return static_cast<uint64_t>(std::partition_point(queue.begin(), queue.end(), is_due) - queue.begin());
  };
  compaction_removed_ += removed;
  compaction_progress_->report(
      compaction_removed_, compaction_removed_ + dead_.count() + count_due(superseded_) + count_due(buried_));
}

// To trim and to remove a slice of records share one pause. The removal gets most of it, because it gives
// work to the engine. At a fixed pace, compaction would never end under enough writes, so it skips pauses to
// keep up with them. It does not hurry an engine that is behind.
uint64_t HistoryCompaction::pause_after_slice(uint64_t trimmed, uint64_t removed, uint32_t most) {
  steps_owed_ -= std::min(steps_owed_, trimmed + removed);
  if (trimmed + removed < most) return options_.compaction_pause_ns;
  if (options_.compaction_follows_writes && steps_owed_ >= most && !writer_.is_behind()) return 0;
  const uint64_t quarter_ns = options_.compaction_pause_ns / 4;
  return removed == 0 ? quarter_ns : 3 * quarter_ns * std::max<uint64_t>(removed / most, 1);
}

uint64_t HistoryCompaction::remove_records(uint32_t most) {
  const uint64_t bytes_before = dead_.bytes();
  const bool are_large = bytes_before >= dead_.count() * kLargeRecordBytes;
  const uint64_t count = std::min(dead_.count(), most * (are_large ? kSlicesOfLargeRecords : 1));
  for (uint64_t i = 0; i < count; ++i) writer_.batch().remove_record(dead_.take_first());
  const uint64_t bytes = bytes_before - dead_.bytes();
  QUORATE_ASSERT(bytes <= logical_size_, "a record is removed once");
  logical_size_ -= bytes;
  removed_size_ += bytes;
  if (count != 0) writer_.end_changes();
  return count;
}

// The oldest due item of the two queues. Of equal ones the superseded version first: the tombstone above it
// may take the entry away.
bool HistoryCompaction::compact_one(int64_t limit, uint32_t* dropped) {
  bool has_superseded = !superseded_.empty() && superseded_.front().due <= limit;
  bool has_buried = !buried_.empty() && buried_.front().due <= limit;
  if (!has_superseded && !has_buried) return false;
  bool first = has_superseded && (!has_buried || superseded_.front().due <= buried_.front().due);
  std::deque<Superseded>& queue = first ? superseded_ : buried_;
  Superseded item = queue.front();
  queue.pop_front();
  QUORATE_ASSERT(queue.empty() || queue.front().due >= item.due, "versions are removed in order");
  // Only as far as this item goes: later ones of the same key are still in the queues and must find it.
  index_.trim(item.entry, item.due, [&](const KeyVersion& v) {
    dead_.add(v);
    cache_.discard(v.ref, v.record_size + kChecksumSize);
    if (prefix_counters_.prefixes()) prefix_counters_.on_compacted(item.entry->key(), v);
    ++*dropped;
  });
  return true;
}

void HistoryCompaction::compaction_done() {
  if (const std::optional<uint64_t> began_ns = std::exchange(compaction_began_ns_, std::nullopt)) {
    compaction_progress_.reset();
    writer_.metrics().compaction_duration.observe(writer_.stopwatch().monotonic_ns() - *began_ns);
    writer_.metrics().last_compaction_unix_ns = writer_.stopwatch().unix_ns();
    // A busy store fills the freed slabs again before that.
    constexpr uint64_t kKeepSparesNs = 3'000'000'000;
    runtime_.executor->at(runtime_.executor->clock().monotonic_ns() + kKeepSparesNs,
                          scope_.guard([this, done = ++compactions_done_] {
                            if (done == compactions_done_) cache_.release_spares();
                          }));
  }
  if (scrubbed_ == state_.compacted && when_scrubbed_.empty()) return;
  writer_.when_written([this, compacted = state_.compacted] {
    scrubbed_ = std::max(scrubbed_, compacted);
    std::vector<Task> ready;
    std::erase_if(when_scrubbed_, [&](auto& waiting) {
      if (waiting.first > scrubbed_) return false;
      ready.push_back(std::move(waiting.second));
      return true;
    });
    for (Task& task : ready) task();
  });
}

void HistoryCompaction::when_scrubbed(Task done) {
  when_scrubbed_.emplace_back(state_.compacted, std::move(done));
  schedule_compaction(0);
}

bool HistoryCompaction::is_removing(int64_t compacted) const {
  const int64_t limit = std::min(compacted, pins_.oldest());
  const auto is_due = [limit](const std::deque<Superseded>& queue) {
    return !queue.empty() && queue.front().due <= limit;
  };
  return compaction_timer_ != 0 && (!dead_.empty() || is_due(superseded_) || is_due(buried_));
}

}  // namespace quorate::mvcc
