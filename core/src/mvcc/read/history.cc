// The past, for watchers that are behind.
#include <algorithm>

#include "mvcc/read/read_context.h"

namespace quorate::mvcc {

// Events before the kept batches come from the engine, later ones from those batches. One call answers from
// one of the two, unless a revision lies in both, and the next goes on where it ended. No view needs to be
// pinned with the batches.
class HistoryOp final : public plugin::ReadSink,
                        public ReadQueue::Read,
                        public std::enable_shared_from_this<HistoryOp> {
 public:
  HistoryOp(ReadContext* store, Revision from, int64_t to, uint64_t max_bytes, bool with_previous,
            UniqueFunction<void(Store::History)> done)
      : store_(*store),
        next_(from),
        resume_(from),
        compacted_(store->state.compacted),
        expected_(std::max(from, Revision{kFirstRevision, 0})),
        to_(to),
        max_bytes_(max_bytes),
        with_previous_(with_previous),
        done_(std::move(done)) {
    if (from.sub != 0) last_ = {from.main, from.sub - 1};
  }

  void start() {
    Revision kept = store_.unsynced.first_revision();
    if (resume_ < kept) {
      if (resume_.main < kept.main) to_ = std::min(to_, kept.main - 1);
      engine_end_ = kept;
      pin_ = store_.pins.pin(next_.main);
      read_engine();
      return;
    }
    store_.unsynced.scan(resume_, [this](const WriteBatch::Kept& record) {
      return add(record.revision, record.tombstone, record.record());
    });
    finish(damage_);
  }

  uint32_t entry(uint64_t, uint32_t, plugin::ByteView key, plugin::ByteView value) noexcept override {
    Revision revision;
    bool tombstone = false;
    plugin::ByteView record;
    if (!parse_record_key(key, &revision, &tombstone)) {
      damage_ =
          plugin::Status(plugin::Code::kCorruption, "a record under an unknown key after " + describe(last_));
      return 0;
    }
    if (!open_record(key, value, &record)) {
      damage_ = plugin::Status(plugin::Code::kCorruption,
                               "the record of " + describe(revision) + " fails its checksum");
      return 0;
    }
    if (!add(revision, tombstone, record)) return 0;
    is_paused_ = clock_.monotonic_ns() >= pause_at_ns_;
    return is_paused_ ? 0 : 1;
  }

 private:
  static constexpr int64_t kFirstRevision = 2;  // an empty store is at 1

  // False: enough. Ends between revisions, or within one that alone is too much. Nothing is missing between
  // the records behind the compacted revision: a watcher must not be told less than what happened. Of the
  // compacted one itself only what was live then is left.
  bool add(Revision revision, bool tombstone, plugin::ByteView record) {
    if (revision.main > to_) return false;
    if (revision.main > compacted_) {
      expected_ = std::max(expected_, Revision{compacted_ + 1, 0});
      const bool next_one =
          last_.main > std::max<int64_t>(compacted_, 0) && revision == Revision{expected_.main + 1, 0};
      if (revision != expected_ && !next_one) {
        damage_ = missing();
        return false;
      }
    }
    if (revision.main != last_.main) {
      if (bytes_ >= max_bytes_) to_ = last_.main;
      revision_bytes_ = 0;
    } else if (revision_bytes_ >= max_bytes_) {
      to_ = last_.main;
      within_ = true;
    }
    if (revision.main > to_ || within_) return false;
    last_ = revision;
    expected_ = {revision.main, revision.sub + 1};
    Event event;
    event.is_delete = tombstone;
    event.revision = revision;
    if (tombstone)
      event.record = encode({key_of(record), {}, 0, revision.main, 0, 0});
    else
      event.record = plugin::Buffer::copy_of(record);
    event.key = key_of(event.record.view());
    uint64_t size = event.record.size() + sizeof(Event);
    bytes_ += size;
    revision_bytes_ += size;
    events_.push_back(std::move(event));
    return true;
  }

  plugin::Status missing() const {
    return plugin::Status(plugin::Code::kCorruption, "the engine has no record of " + describe(expected_));
  }

  // That nothing is missing between two records does not say so of the end of a revision, nor of the
  // compacted one.
  plugin::Status compare_sizes() const {
    const int64_t end = within_ ? last_.main : to_ + 1;
    auto at = events_.begin();
    for (int64_t main = next_.main; main < end; ++main) {
      uint64_t found = main == next_.main ? static_cast<uint64_t>(next_.sub) : 0;
      for (; at != events_.end() && at->revision.main == main; ++at) ++found;
      const uint64_t expected = store_.ledger.records_of(main);
      if (found < expected)
        return plugin::Status(plugin::Code::kCorruption, "the engine has " + std::to_string(found) + " of " +
                                                             std::to_string(expected) +
                                                             " records of revision " + std::to_string(main));
    }
    return {};
  }

  void read_engine() { store_.scans().add(shared_from_this()); }

  void on_read(const plugin::Status& status) override {
    if (std::exchange(is_paused_, false) && status.ok()) return read_engine();
    if (!status.ok() || !damage_.ok() || within_ || engine_end_.main > to_)
      return finish(damage_.ok() ? status : damage_);
    resume_ = engine_end_;  // in the middle of a revision
    start();
  }

  // On a helper thread. After an expired view it goes on behind the last record.
  plugin::Status read(plugin::ReadView& view) override {
    // Longer than other slices, because each begins with a seek.
    pause_at_ns_ = clock_.monotonic_ns() + 5 * ReadQueue::kSliceNs;
    RecordKey begin(std::max(resume_, Revision{last_.main, last_.sub + 1}), false);
    RecordKey end(std::min(engine_end_, Revision{to_ + 1, 0}), false);
    plugin::ScanOptions options;
    options.keyspace = kRecordsKeyspace;
    options.begin = begin.view();
    options.end = end.view();
    options.fill_cache = 0;
    return view.scan(options, this);
  }

  void finish(plugin::Status status) {
    if (status.ok() && last_.main != to_ && to_ >= kFirstRevision && to_ > compacted_) status = missing();
    if (status.ok()) status = compare_sizes();
    Store::History out;
    out.current = store_.state.revision;
    out.next = within_ ? Revision{last_.main, last_.sub + 1} : Revision{to_ + 1, 0};
    if (!status.ok()) {
      out.error = status.code() == plugin::Code::kCorruption ? ReadError::kCorrupt : ReadError::kEngine;
      out.text = status.text();
      out.next = next_;
      if (out.error == ReadError::kCorrupt) store_.engine.report_damage(out.text);
    } else {
      if (with_previous_)
        for (Event& event : events_) find_previous(event);
      out.events = std::move(events_);
    }
    pin_.release();
    done_(std::move(out));
  }

  void find_previous(Event& event) const {
    if (event.revision.main - 1 < store_.state.compacted) return;
    const KeyEntry* entry = store_.index.find(event.key);
    if (entry != nullptr) event.previous = replaced_by(*entry, event.revision, event.is_delete);
  }

  ReadContext& store_;
  Clock& clock_ = *store_.options.stopwatch;
  uint64_t pause_at_ns_ = 0;
  bool is_paused_ = false;
  const Revision next_;
  Revision resume_;          // nothing before it is still to be read
  Revision engine_end_;      // what was kept when the engine was asked
  const int64_t compacted_;  // at the start; what is pinned stays, whatever is compacted later
  Revision expected_;        // or the next one's first
  int64_t to_;
  const uint64_t max_bytes_;
  uint64_t bytes_ = 0, revision_bytes_ = 0;  // of all, and of the last revision
  bool with_previous_;
  UniqueFunction<void(Store::History)> done_;
  ReadPins::Pin pin_;
  plugin::Status damage_;
  Revision last_;
  bool within_ = false;  // ends in the middle of a revision
  std::vector<Event> events_;
};

void ReadContext::history(Revision from, uint64_t max_bytes, bool with_previous,
                          UniqueFunction<void(Store::History)> done) {
  Store::History out;
  out.current = state.revision;
  out.next = from;
  if (from.main < state.compacted || from.main <= 0) {
    out.error = ReadError::kCompacted;
    return done(std::move(out));
  }
  if (from.main > state.revision) return done(std::move(out));
  std::make_shared<HistoryOp>(this, from, state.revision, max_bytes, with_previous, std::move(done))->start();
}

}  // namespace quorate::mvcc
