#include "mvcc/defragmenter.h"

namespace quorate::mvcc {

void Defragmenter::add(UniqueFunction<bool()> wanted, UniqueFunction<void(plugin::Status)> done) {
  requests_.push_back({std::move(wanted), std::move(done)});
  if (requests_.size() == 1) begin(state_.compacted);
}

// The engine can only free what it was told to remove. So the removals of a compaction up to `compacted` are
// finished and synced first, except those that a running read holds back.
void Defragmenter::begin(int64_t compacted) {
  if (!compaction_.is_removing(compacted)) return writer_.sync_now([this] { compact_next_range(); });
  constexpr uint64_t kPollNs = 10'000'000;
  scope_.after(kPollNs, [this, compacted] { begin(compacted); });
}

// An engine cannot be told to stop halfway, and all of it may take minutes: so it is given one range of
// revisions after the other, each with about as many records.
void Defragmenter::compact_next_range() {
  engine_.with_engine([this](EngineSession::Handle handle) {
    if (handle.get() == nullptr) return finish(plugin::Status(plugin::Code::kIo, "the engine is not open"));
    Request& request = requests_.front();
    if (request.range == 0) {
      if (!request.wanted()) return finish({});
      request.began_ns = writer_.stopwatch().monotonic_ns();
      request.borders =
          writer_.ledger().borders(1 + engine_.disk_size() / options_.engine_range, state_.revision);
    }
    scrub_.release_view();
    struct Job {
      EngineSession::Handle handle;
      RecordKey begin, end;  // empty: open
      bool is_last;
      plugin::Status status;
    };
    const std::vector<int64_t>& borders = request.borders;
    const size_t range = request.range++;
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
        scope_.guard([this, job] {
          job->handle = EngineSession::Handle();
          if (job->status.ok() && !job->is_last) return compact_next_range();
          engine_.refresh_disk_size([this, job] { finish(job->status); });
        }));
  });
}

void Defragmenter::finish(const plugin::Status& status) {
  if (const Request& ended = requests_.front(); ended.range != 0)
    writer_.metrics().defrag_duration.observe(writer_.stopwatch().monotonic_ns() - ended.began_ns);
  auto done = std::move(requests_.front().done);
  requests_.pop_front();
  const bool more = !requests_.empty();  // what `done` asks for begins by itself
  done(status);
  if (more) begin(state_.compacted);
}

}  // namespace quorate::mvcc
