// Hashes over what the engine holds.
#include <algorithm>

#include "base/buggify.h"
#include "base/crc32c.h"
#include "mvcc/partial_entry.h"
#include "mvcc/read/parallel_hash.h"
#include "mvcc/read/revision_set.h"
#include "mvcc/store_impl.h"
#include "runtime/semaphore.h"

namespace quorate::mvcc {
namespace {
constexpr std::string_view kRecordsBucket = "key";  // etcd's name: HashKV begins with it
constexpr size_t kWalkSlice = 8192;
constexpr uint32_t kMaxTries = 5;
constexpr uint64_t kStepBytes = 8u << 20;  // before others get at the lane: the log's next bytes wait there
// The chunks of a snapshot take turns with its hash. With steps of their size, the transfer does not wait for
// the hash, and both read the same pages.
constexpr uint64_t kFrozenStepBytes = 1u << 20;
constexpr uint64_t kParallelBytes = 32u << 20;  // of a store
}  // namespace

// etcd's rule (3.7.1, server/storage/mvcc/hash.go): records up to the revision; of those up to the compacted
// one only what a compaction at the revision would keep, without tombstones. Where that is nothing at all,
// etcd leaves the filter out: then it hashes what the last compaction kept. Of a key that the revision itself
// deletes and makes anew nothing would be kept. A tombstone at exactly the compacted revision never counts.
class HashOp final : public plugin::ReadSink, public std::enable_shared_from_this<HashOp> {
 public:
  HashOp(ReadContext* store, EngineWriter* writer, bool everything,
         UniqueFunction<void(const Store::Hash&)> done, UniqueFunction<bool()> wanted = {})
      : store_(*store),
        writer_(*writer),
        everything_(everything),
        done_(std::move(done)),
        wanted_(std::move(wanted)) {
    result_.current_revision = store_.state.revision;
  }

  void start(int64_t revision, int64_t bump = 0) {
    bump_ = bump;
    result_.revision = revision;
    result_.compacted = store_.state.compacted;
    // Nothing may go that is there now: a pin at the compacted revision holds back later compactions.
    pin_ = store_.pins.pin(std::max<int64_t>(result_.compacted, 0));
    store_.hash_permit().acquire(1, store_.scope().guard([self = shared_from_this(), this](Permit permit) {
      permit_ = std::move(permit);
      begin();
    }));
  }

  void begin() {
    if (wanted_ && !wanted_()) return give_up();
    writer_.flush();
    writer_.when_written_or_full([self = shared_from_this(), this](bool written) {
      engine_lags_ = !written;
      batch_at_full_start_ = store_.engine.batch_at_full_start();
      if (!everything_) return walk(result_.revision);
      if (written) return read_engine();
      finish(plugin::Status(plugin::Code::kNoSpace,
                            "the engine has not stored all writes: " + store_.engine.why()));
    });
  }

  // A state that stays as it is while it is hashed, and for whoever wants more of it.
  void freeze(UniqueFunction<void(const plugin::Status&, Store::Frozen)> frozen) {
    pin_ = store_.pins.pin(std::max<int64_t>(store_.state.compacted, 0));
    frozen_done_ = std::move(frozen);
    step_limit_ = kFrozenStepBytes;
    removed_before_ = store_.compaction.removed_size();
    records_before_ = store_.ledger.contents().records.count;
    writer_.flush();
    writer_.when_written([self = shared_from_this(), this] { take_views(); });
  }

  uint32_t entry(uint64_t, uint32_t, plugin::ByteView key, plugin::ByteView value) noexcept override {
    if (step_bytes_ >= step_limit_) {
      paused_ = true;
      return 0;
    }
    step_bytes_ += key.size + value.size;
    ++entries_read_;
    last_key_.assign(key.chars(), key.size);
    if (everything_) {
      add(key);
      add(value);
      return 1;
    }
    Revision revision;
    bool tombstone = false;
    plugin::ByteView record;
    if (!parse_record_key(key, &revision, &tombstone) || !open_record(key, value, &record)) {
      damage_ = plugin::Status(plugin::Code::kCorruption,
                               "the record of " + describe(revision) + " fails its checksum");
      return 0;
    }
    last_read_ = revision;
    if (revision.main <= in_view_.revision || !in_view_.has_partial_entry)
      found_ += tally_of(revision, tombstone);
    if (counts(revision, tombstone)) add_record(revision, key, record);
    return 1;
  }

 private:
  void add(plugin::ByteView bytes) { result_.hash = crc32c(bytes.data, bytes.size, result_.hash); }

  void add_record(Revision revision, plugin::ByteView key, plugin::ByteView record) {
    add(key);
    add(record);
    if (bump_ == 0) return;
    if (revision.main > bump_) add_bump();
    // etcd takes that record for a live key, and so never leaves its filter out.
    if (is_unfiltered_ && revision.main <= result_.compacted) return;
    result_.bumped_hash = crc32c(record.data, record.size, crc32c(key.data, key.size, result_.bumped_hash));
  }
  void add_bump() {
    if (bump_ == 0 || std::exchange(has_bump_, true)) return;
    const RecordKey key({bump_, 0}, false);
    result_.bumped_hash = crc32c(key.view().data, key.view().size, result_.bumped_hash);
  }

  bool counts(Revision revision, bool tombstone) {
    if (revision.main > result_.compacted) return true;
    if (tombstone) return false;
    return keep_.contains(revision);
  }

  static bool is_made_anew(const KeyEntry& entry, const KeyVersion& v, int64_t revision) {
    return v.create_main == revision && entry.live_at(revision - 1);
  }

  // Collects what is live at `revision` and not above the compacted one, in slices.
  void walk(int64_t revision) {
    size_t seen = 0;
    bool paused = false;
    std::string resume;
    std::vector<Revision> kept;
    store_.index.scan(resume_.empty() ? api::Interval::all() : api::Interval::from(resume_),
                      [&](KeyEntry& entry) {
                        if (seen++ == kWalkSlice) {
                          paused = true;
                          resume = entry.key();
                          return false;
                        }
                        KeyVersion v;
                        if (!entry.at(revision, &v)) return true;
                        any_live_ = any_live_ || !is_made_anew(entry, v, revision);
                        if (v.mod.main <= result_.compacted) kept.push_back(v.mod);
                        return true;
                      });
    keep_.add(std::move(kept));
    resume_ = std::move(resume);
    if (paused) return store_.post_slice([self = shared_from_this(), this, revision] { walk(revision); });
    result_.has_live_keys = any_live_ && !is_unfiltered_;
    if (!any_live_ && revision != result_.compacted && result_.compacted > 0) {
      any_live_ = is_unfiltered_ = true;
      return walk(result_.compacted);
    }
    const bool is_large =
        store_.compaction.logical_size() >= kParallelBytes || buggify("mvcc: a parallel hash", 700'000);
    is_large && !view_ && !engine_lags_ && bump_ == 0 ? read_in_parallel() : read_engine();
  }

  void read_in_parallel() {
    auto on_progress = [this](uint64_t records) {
      progress_.report(records, store_.ledger.contents().records.count);
      return !wanted_ || wanted_();
    };
    auto done = [self = shared_from_this(), this](std::optional<uint32_t> hash) {
      if (wanted_ && !wanted_()) return give_up();
      if (!hash) return read_engine();
      result_.hash = *hash;
      finish({});
    };
    hash_in_parallel(store_.runtime.executor, store_.engine, store_.ledger, store_.scope().alive(),
                     {.seed = crc32c(kRecordsBucket.data(), kRecordsBucket.size()),
                      .revision = result_.revision,
                      .compacted = result_.compacted,
                      .kept = &keep_,
                      .threads = std::clamp(store_.options.worker_threads, 2u, 8u),
                      .on_progress = on_progress,
                      .done = std::move(done)});
  }

  // On the lane of the writes none is under way: both views are of one moment. A view is used by one thread
  // at a time, and there are two users.
  void take_views() {
    store_.engine.with_engine([self = shared_from_this(), this](EngineSession::Handle handle) {
      handle_ = std::move(handle);
      if (handle_.get() == nullptr) {
        const plugin::Status closed(plugin::Code::kIo, "the engine is not open: " + store_.engine.why());
        return std::exchange(frozen_done_, nullptr)(closed, {});
      }
      store_.runtime.executor->offload(
          Lane::kEngine,
          [self, this] {
            bool fresh = false;
            status_ = read_state(handle_.get(), &frozen_.state, &fresh);
            if (status_.ok() && fresh)
              status_ = plugin::Status(plugin::Code::kInvalid, "nothing has been applied yet");
            if (status_.ok()) status_ = open_view(handle_.get(), &view_);
            if (status_.ok()) status_ = open_view(handle_.get(), &frozen_.view);
            if (status_.ok()) frozen_.view = hide_partial_entry(std::move(frozen_.view), &frozen_.state);
          },
          store_.scope().guard([self, this] {
            handle_ = EngineSession::Handle();
            // The view may still hold what was removed since the call, but nothing that was removed before.
            frozen_.max_logical_size =
                store_.compaction.logical_size() + (store_.compaction.removed_size() - removed_before_);
            // A restored engine has no tally until its first write, and is unchanged until then.
            frozen_.max_records =
                frozen_.state.contents ? frozen_.state.contents->records.count : records_before_;
            result_.revision = frozen_.state.revision;
            result_.compacted = frozen_.state.compacted;
            const bool ok = status_.ok();
            std::exchange(frozen_done_, nullptr)(status_, std::move(frozen_));
            if (ok && done_) walk(result_.revision);
          }));
    });
  }

  void read_engine() {
    if (view_) return read_step();
    store_.engine.with_engine([self = shared_from_this(), this](EngineSession::Handle handle) {
      handle_ = std::move(handle);
      if (handle_.get() == nullptr)
        return finish(plugin::Status(plugin::Code::kIo, "the engine is not open: " + store_.engine.why()));
      read_step();
    });
  }

  void read_step() {
    store_.runtime.executor->offload(
        Lane::kBulk,
        [self = shared_from_this(), this] {
          step_bytes_ = 0;
          paused_ = false;
          status_ = scan_engine();
        },
        store_.scope().guard([self = shared_from_this(), this] {
          const bool wanted = !wanted_ || wanted_();
          if (paused_) progress_.report(entries_read_, store_.ledger.contents().records.count);
          if (paused_ && wanted) return read_step();
          const bool again = handle_.get() != nullptr && status_.code() == plugin::Code::kViewExpired;
          view_.reset();
          handle_ = EngineSession::Handle();
          if (!wanted) return give_up();
          if (again && ++tries_ < kMaxTries) return read_engine();
          if (!everything_ && status_.ok() && damage_.ok() && !add_kept()) return start_over();
          finish(damage_.ok() ? status_ : damage_);
        }));
  }

  // What the view lacked, because the engine had no space or was reopened. False: it has taken some of that
  // since, which is kept no more.
  bool add_kept() {
    if (in_view_.revision >= result_.revision) return true;
    if (store_.unsynced.first_number() > in_view_.batch + 1) return false;
    const Revision from =
        std::max<Revision>({in_view_.revision + 1, 0}, {last_read_.main, last_read_.sub + 1});
    store_.unsynced.scan(from, [this](const WriteBatch::Kept& kept) {
      if (kept.revision.main > result_.revision) return false;
      if (!counts(kept.revision, kept.tombstone)) return true;
      add_record(kept.revision, RecordKey(kept.revision, kept.tombstone).view(), kept.record());
      return true;
    });
    return true;
  }
  void start_over() {
    auto anew =
        std::make_shared<HashOp>(&store_, &writer_, everything_, std::move(done_), std::move(wanted_));
    anew->result_ = result_;
    anew->bump_ = bump_;
    anew->pin_ = std::move(pin_);
    anew->permit_ = std::move(permit_);
    anew->begin();  // with the turn that this one has
  }

  // On a helper thread. After an expired view it goes on behind the last record.
  plugin::Status scan_engine() {
    const bool another = !view_;
    plugin::Status status = another ? open_view(handle_.get(), &view_) : plugin::Status();
    if (!status.ok()) return status;
    if (!std::exchange(started_, true)) {
      result_.hash = everything_ ? 0 : crc32c(kRecordsBucket.data(), kRecordsBucket.size());
      result_.bumped_hash = result_.hash;
      status = expect_all(view_.get());
    } else if (another) {
      status = expect_all(view_.get());
      expected_.reset();  // two moments do not add up
    }
    uint32_t last = everything_ ? kKeyspaces : kRecordsKeyspace + 1;
    for (; keyspace_ < last && status.ok() && damage_.ok(); ++keyspace_, last_key_.clear()) {
      plugin::ScanOptions options;
      options.keyspace = keyspace_;
      std::string begin = last_key_.empty() ? std::string() : last_key_ + '\0';
      if (begin.empty() && keyspace_ == kMetaKeyspace) begin = kStateKey;  // after the index records
      options.begin = bytes_of(begin);
      int64_t last_revision = everything_ ? in_view_.revision : result_.revision;
      if (in_view_.batch == batch_at_full_start_) last_revision = std::min(last_revision, in_view_.revision);
      RecordKey end({last_revision + 1, 0}, false);
      if (!everything_ || (in_view_.has_partial_entry && keyspace_ == kRecordsKeyspace))
        options.end = end.view();
      options.read_ahead = step_limit_ / 8;  // the last of it is read in vain
      options.fill_cache = 0;
      status = view_->scan(options, this);
      if (!status.ok() || paused_) return status;
    }
    if (expected_ && damage_.ok() && status.ok() && found_ != *expected_)
      damage_ = plugin::Status(plugin::Code::kCorruption, describe_difference(*expected_, found_));
    return status;
  }

  // Who reads all records sees, too, whether one is missing.
  plugin::Status expect_all(plugin::ReadView* view) {
    bool fresh = false;
    plugin::Status status = read_state(view, &in_view_, &fresh);
    if (!everything_ && in_view_.revision <= result_.revision && in_view_.contents)
      expected_ = in_view_.contents->records;
    return status;
  }

  void finish(const plugin::Status& status) {
    if (!status.ok()) {
      result_.error = status.code() == plugin::Code::kCorruption ? ReadError::kCorrupt : ReadError::kEngine;
      result_.text = status.text();
      if (result_.error == ReadError::kCorrupt) store_.engine.report_damage(result_.text);
    }
    pin_.release();
    add_bump();
    done_(result_);
    permit_.release();
  }
  void give_up() {
    pin_.release();
    done_ = nullptr;
    permit_.release();
  }

  ReadContext& store_;
  EngineWriter& writer_;
  bool everything_;
  UniqueFunction<void(const Store::Hash&)> done_;
  UniqueFunction<bool()> wanted_;  // empty: it is
  Permit permit_;
  Store::Hash result_;
  ReadPins::Pin pin_;
  RevisionSet keep_;
  telemetry::Progress progress_{store_.runtime, "hashing the keys", "records"};
  uint64_t entries_read_ = 0;
  bool any_live_ = false, is_unfiltered_ = false, has_bump_ = false;
  int64_t bump_ = 0;
  std::string resume_;
  std::string last_key_;
  Tally found_;
  std::optional<Tally> expected_;  // what there must be, where all records are read
  uint32_t keyspace_ = 0;
  uint32_t tries_ = 0;
  bool started_ = false;
  std::optional<uint64_t> batch_at_full_start_;
  bool engine_lags_ = false;  // for want of space
  State in_view_;
  Revision last_read_;
  EngineSession::Handle handle_;
  // Of a frozen state.
  UniqueFunction<void(const plugin::Status&, Store::Frozen)> frozen_done_;
  Store::Frozen frozen_;
  uint64_t removed_before_ = 0, records_before_ = 0;
  plugin::Ref<plugin::ReadView> view_;
  uint64_t step_bytes_ = 0;
  uint64_t step_limit_ = kStepBytes;
  bool paused_ = false;
  plugin::Status status_;
  plugin::Status damage_;
};

void StoreImpl::hash_kv_bumped(int64_t revision, int64_t bump, UniqueFunction<void(const Hash&)> done,
                               UniqueFunction<bool()> wanted) {
  Hash refused;
  if (revision < 0) {  // as etcd answers it: the hash of no record at all
    refused.hash = crc32c(kRecordsBucket.data(), kRecordsBucket.size());
    refused.revision = revision;
    refused.compacted = parts_.state.compacted;
    refused.current_revision = parts_.state.revision;
    return done(refused);
  }
  refused.error = parts_.reads.check_revision(&revision);
  if (refused.error == ReadError::kNone) {
    std::make_shared<HashOp>(&parts_.reads, &parts_.writer, false, std::move(done), std::move(wanted))
        ->start(revision, bump);
    return;
  }
  refused.revision = revision;
  refused.compacted = parts_.state.compacted;
  refused.current_revision = parts_.state.revision;
  done(refused);
}

void StoreImpl::freeze(UniqueFunction<void(const plugin::Status&, Frozen)> frozen,
                       UniqueFunction<void(const Hash&)> hashed) {
  std::make_shared<HashOp>(&parts_.reads, &parts_.writer, false, std::move(hashed))
      ->freeze(std::move(frozen));
}

void StoreImpl::hash_all(UniqueFunction<void(const Hash&)> done, UniqueFunction<bool()> wanted) {
  std::make_shared<HashOp>(&parts_.reads, &parts_.writer, true, std::move(done), std::move(wanted))
      ->start(parts_.state.revision);
}

}  // namespace quorate::mvcc
