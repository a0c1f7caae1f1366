// Physical removal of what compaction has superseded: in slices, from queues that apply fills, so that it
// costs what it drops and nothing else.
#include <algorithm>

#include "base/buggify.h"
#include "base/mutant.h"
#include "mvcc/apply.h"
#include "mvcc/store_impl.h"

namespace quorate::mvcc {
namespace {

// The removals of large records are collected over several slices, and reach the engine in one batch. An LSM
// engine rewrites the newest values each time that it merges removals, and large values fill a table quickly.
constexpr uint64_t kLargeRecordBytes = 1024;  // on average
constexpr uint64_t kMaxCollectedSlices = 64;

}  // namespace

void StoreImpl::compact(Apply& apply, int64_t revision) {
  static_cast<ApplyImpl&>(apply).compact(revision);
  if (!compaction_began_ns_) {
    compaction_began_ns_ = writer_.stopwatch().monotonic_ns();
    compaction_progress_.emplace(runtime_, "removing compacted records", "records");
    compaction_removed_ = removals_owed_ = 0;
    writer_.ledger().forget_removed();
  }
  schedule_compaction(0);
}

// Once for each revision, which may delete a key, put it, and delete it again: the first that compaction
// finds takes the entry away.
void StoreImpl::buried(KeyEntry* entry, int64_t due) {
  if (const OldVersions* older = entry->older) {
    for (uint32_t i = older->end; i > older->begin && older->at(i - 1)->main == due - 1; --i)
      if (older->at(i - 1)->tombstone != 0) return;
  }
  buried_.push_back({due, entry});
}

void StoreImpl::schedule_compaction(uint64_t delay_ns) {
  if (compaction_timer_ != 0) return;
  uint64_t due = runtime_.executor->clock().monotonic_ns() + delay_ns;
  // Never in this turn: what an apply of this turn named must stay until its answers have been asked for.
  compaction_timer_ = runtime_.executor->at(due, guarded([this] {
                                              compaction_timer_ = 0;
                                              compaction_slice();
                                            }));
}

void StoreImpl::compaction_slice() {
  const uint64_t began_ns = writer_.stopwatch().monotonic_ns();
  const uint32_t most = buggify("mvcc: a compaction of one record") ? 1 : options_.compaction_batch;
  uint32_t dropped = remove_records(&doomed_, most);
  const int64_t due = state_.compacted + (QUORATE_MUTANT(32) ? 1 : 0);
  const int64_t limit = QUORATE_MUTANT(35) ? due : std::min(due, pins_.oldest());
  writer_.ledger().forget_before(limit);
  bool more = !doomed_.empty();
  while (!more && dropped < most && compact_one(limit, &dropped)) {
  }
  const bool are_large = collected_bytes_ >= collected_.size() * kLargeRecordBytes ||
                         buggify("mvcc: removals of small records are collected", 700'000);
  const bool collects = dropped >= most && are_large && collected_.size() < kMaxCollectedSlices * most;
  if (!collects) {
    remove_records(&collected_, UINT32_MAX);
    collected_bytes_ = 0;
  }
  if (dropped != 0 && compaction_progress_) {
    const auto count_due = [due](const std::deque<Superseded>& queue) {
      const auto is_due = [due](const Superseded& item) { return item.due <= due; };
      return static_cast<uint64_t>(std::partition_point(queue.begin(), queue.end(), is_due) - queue.begin());
    };
    compaction_removed_ += dropped;
    compaction_progress_->report(compaction_removed_, compaction_removed_ + doomed_.size() +
                                                          count_due(superseded_) + count_due(buried_));
  }
  writer_.metrics().compacted_records += dropped;
  writer_.metrics().compaction_pause.observe(writer_.stopwatch().monotonic_ns() - began_ns);
  more = more || !collected_.empty() ||
         (!superseded_.empty() && superseded_.front().due <= state_.compacted) ||
         (!buried_.empty() && buried_.front().due <= state_.compacted);
  if (more)
    schedule_compaction(pause_after_slice(dropped >= most) *
                        (buggify("mvcc: a compaction takes a break", 500'000) ? 100 : 1));
  else
    compaction_done();
}

// At a fixed pace, compaction would never end under enough writes. It does not hurry an engine that is
// behind.
uint64_t StoreImpl::pause_after_slice(bool was_full) {
  if (!options_.compaction_follows_writes || !was_full || removals_owed_ < options_.compaction_batch ||
      writer_.kept_bytes() > options_.unsynced_bytes)
    return options_.compaction_pause_ns;
  removals_owed_ -= options_.compaction_batch;
  return 0;
}

uint32_t StoreImpl::remove_records(std::deque<Doomed>* records, uint32_t most) {
  uint32_t count = 0;
  for (; !records->empty() && count < most; records->pop_front(), ++count) {
    writer_.batch().remove_record(records->front().key);
    logical_size_ -= records->front().size;
    removed_size_ += records->front().size;
  }
  if (count != 0) writer_.end_changes();
  return count;
}

// The oldest due item of the two queues. Of equal ones the superseded version first: the tombstone above it
// may take the entry away.
bool StoreImpl::compact_one(int64_t limit, uint32_t* dropped) {
  bool has_superseded = !superseded_.empty() && superseded_.front().due <= limit;
  bool has_buried = !buried_.empty() && buried_.front().due <= limit + (QUORATE_MUTANT(33) ? 1 : 0);
  if (!has_superseded && !has_buried) return false;
  bool first = has_superseded && (!has_buried || superseded_.front().due <= buried_.front().due);
  std::deque<Superseded>& queue = first ? superseded_ : buried_;
  Superseded item = queue.front();
  queue.pop_front();
  // Only as far as this item goes: later ones of the same key are still in the queues and must find it.
  index_.trim(item.entry, item.due, [&](const KeyVersion& v) {
    collected_.push_back({RecordKey(v.mod, v.tombstone), logical_record_size(v)});
    collected_bytes_ += logical_record_size(v);
    cache_.discard(v.ref, v.record_size + kChecksumSize);
    if (prefix_counters_.prefixes()) prefix_counters_.on_compacted(item.entry->key(), v);
    ++*dropped;
  });
  return true;
}

void StoreImpl::compaction_done() {
  if (const std::optional<uint64_t> began_ns = std::exchange(compaction_began_ns_, std::nullopt)) {
    compaction_progress_.reset();
    writer_.metrics().compaction_duration.observe(writer_.stopwatch().monotonic_ns() - *began_ns);
    writer_.metrics().last_compaction_unix_ns = writer_.stopwatch().unix_ns();
    // A busy store fills the freed slabs again before that.
    constexpr uint64_t kKeepSparesNs = 3'000'000'000;
    runtime_.executor->at(runtime_.executor->clock().monotonic_ns() + kKeepSparesNs,
                          guarded([this, done = ++compactions_done_] {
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

void StoreImpl::when_scrubbed(Task done) {
  when_scrubbed_.emplace_back(state_.compacted, std::move(done));
  schedule_compaction(0);
}

void StoreImpl::compact_engine(UniqueFunction<bool()> wanted, UniqueFunction<void(plugin::Status)> done) {
  engine_compactions_.push_back({std::move(wanted), std::move(done)});
  if (engine_compactions_.size() == 1) begin_engine_compaction(state_.compacted);
}

// The engine can only free what it was told to remove. So the removals of a compaction up to `compacted` are
// finished and synced first, except those that a running read holds back.
void StoreImpl::begin_engine_compaction(int64_t compacted) {
  const int64_t limit = std::min(compacted, pins_.oldest());
  const auto is_due = [limit](const std::deque<Superseded>& queue) {
    return !queue.empty() && queue.front().due <= limit;
  };
  if (compaction_timer_ == 0 ||
      (doomed_.empty() && collected_.empty() && !is_due(superseded_) && !is_due(buried_)))
    return writer_.sync_now([this] { compact_next_range(); });
  constexpr uint64_t kPollNs = 10'000'000;
  runtime_.executor->at(runtime_.executor->clock().monotonic_ns() + kPollNs,
                        guarded([this, compacted] { begin_engine_compaction(compacted); }));
}

// An engine cannot be told to stop halfway, and all of it may take minutes: so it is given one range of
// revisions after the other, each with about as many records.
void StoreImpl::compact_next_range() {
  writer_.with_engine([this](EngineWriter::Handle handle) {
    if (handle.get() == nullptr)
      return end_engine_compaction(plugin::Status(plugin::Code::kIo, "the engine is not open"));
    EngineCompaction& compaction = engine_compactions_.front();
    if (compaction.range == 0) {
      if (!compaction.wanted()) return end_engine_compaction({});
      compaction.began_ns = writer_.stopwatch().monotonic_ns();
      compaction.borders =
          writer_.ledger().borders(1 + writer_.disk_size() / options_.engine_range, state_.revision);
    }
    scrub_.release_view();
    struct Job {
      EngineWriter::Handle handle;
      RecordKey begin, end;  // empty: open
      bool is_last;
      plugin::Status status;
    };
    const std::vector<int64_t>& borders = compaction.borders;
    const size_t range = compaction.range++;
    const bool is_last = range == borders.size();
    auto job = std::make_shared<Job>(Job{std::move(handle),
                                         range == 0 ? RecordKey() : RecordKey({borders[range - 1], 0}, false),
                                         is_last ? RecordKey() : RecordKey({borders[range], 0}, false),
                                         is_last,
                                         {}});
    runtime_.executor->offload(
        Lane::kBulk,
        [job] {
          plugin::Store& engine = *job->handle.get();
          job->status = engine.compact(kRecordsKeyspace, job->begin.view(), job->end.view());
          if (job->status.ok() && job->is_last) job->status = engine.compact(kMetaKeyspace, {}, {});
        },
        guarded([this, job] {
          job->handle = EngineWriter::Handle();
          if (job->status.ok() && !job->is_last) return compact_next_range();
          writer_.refresh_disk_size([this, job] { end_engine_compaction(job->status); });
        }));
  });
}

void StoreImpl::end_engine_compaction(const plugin::Status& status) {
  if (const EngineCompaction& ended = engine_compactions_.front(); ended.range != 0)
    writer_.metrics().defrag_duration.observe(writer_.stopwatch().monotonic_ns() - ended.began_ns);
  auto done = std::move(engine_compactions_.front().done);
  engine_compactions_.pop_front();
  const bool more = !engine_compactions_.empty();  // what `done` asks for begins by itself
  done(status);
  if (more) begin_engine_compaction(state_.compacted);
}

}  // namespace quorate::mvcc
