#include "mvcc/hash/parallel_hash.h"

#include <deque>

#include "base/buggify.h"
#include "base/crc32c.h"

namespace quorate::mvcc {
namespace {

// The product of two polynomials modulo that of CRC-32C. Bit 31 stands for x^0.
uint32_t multiply_polynomials(uint32_t a, uint32_t b) {
  constexpr uint32_t kPolynomial = 0x82f63b78;
  uint32_t product = 0;
  for (; a != 0; a <<= 1) {
    if (a >> 31 != 0) product ^= b;
    b = b >> 1 ^ ((b & 1) != 0 ? kPolynomial : 0);
  }
  return product;
}

// The CRC of two strings in a row: the first one's, times x to the bits of the second, plus the second's.
uint32_t concatenate_crcs(uint32_t first, uint32_t second, uint64_t second_bytes) {
  for (uint32_t power = 1u << 23; second_bytes != 0; second_bytes >>= 1) {
    if ((second_bytes & 1) != 0) first = multiply_polynomials(first, power);
    power = multiply_polynomials(power, power);
  }
  return first ^ second;
}

// The main revisions [from, to). [serial], any thread.
class HashSegment final : public plugin::ReadSink {
 public:
  HashSegment(const ParallelHash& hash, int64_t from, int64_t to)
      : compacted_(hash.compacted),
        kept_(hash.kept->borrow()),
        next_({from, 0}, false),
        end_({to, 0}, false) {}

  void step(uint64_t max_bytes) {
    const RecordKey begin = next_;
    plugin::ScanOptions options;
    options.keyspace = kRecordsKeyspace;
    options.begin = begin.view();
    options.end = end_.view();
    options.read_ahead = 256u << 10;  // stays in the processor's cache
    options.fill_cache = 0;
    step_left_ = max_bytes;
    has_more = false;
    if (!view->scan(options, this).ok()) has_failed = true;
  }

  plugin::Ref<plugin::ReadView> view;
  Tally found;
  uint32_t crc = 0;
  uint64_t bytes = 0;  // that `crc` covers
  bool has_more = false, has_failed = false;

 private:
  uint32_t entry(uint64_t, uint32_t, plugin::ByteView key, plugin::ByteView value) noexcept override {
    Revision revision;
    bool tombstone = false;
    plugin::ByteView record;
    has_failed = !parse_record_key(key, &revision, &tombstone) || !open_record(key, value, &record);
    has_more = step_left_ == 0;
    if (has_failed || has_more) {
      next_ = RecordKey(revision, tombstone);
      return 0;
    }
    step_left_ -= std::min(step_left_, key.size + value.size);
    found += tally_of(revision, tombstone);
    if (revision.main <= compacted_ && (tombstone || !kept_.contains(revision))) return 1;
    crc = crc32c(record.data, record.size, crc32c(key.data, key.size, crc));
    bytes += record.size + key.size;
    return 1;
  }

  const int64_t compacted_;
  RevisionSet kept_;
  RecordKey next_;
  const RecordKey end_;
  uint64_t step_left_ = 0;
};

class ParallelHashOp : public std::enable_shared_from_this<ParallelHashOp> {
 public:
  ParallelHashOp(Executor* executor, std::weak_ptr<bool> alive, ParallelHash hash, const Ledger& ledger)
      : executor_(executor), alive_(std::move(alive)), hash_(std::move(hash)) {
    // Compaction leaves old revisions sparse, so the segments have equal numbers of records.
    const uint64_t share = ledger.contents().records.count / hash_.threads + 1;
    int64_t from = 0, to = 0;
    uint64_t records = 0;
    for (const Ledger::Range& range : ledger.ranges()) {
      to += ledger.width();
      records += range.tally.count;
      if (records < share || to > hash_.revision) continue;
      segments_.emplace_back(hash_, std::exchange(from, to), to);
      records = 0;
    }
    segments_.emplace_back(hash_, from, hash_.revision + 1);
  }

  // No write is under way on their own lane, so all views are of one moment.
  void start(EngineSession::Handle handle) {
    if (handle.get() == nullptr) return hash_.done(std::nullopt);
    handle_ = std::move(handle);
    executor_->offload(
        Lane::kEngine, [self = shared_from_this()] { self->is_given_up_ = !self->open_views(); },
        [self = shared_from_this(), this] {
          if (alive_.expired()) return;
          handle_ = EngineSession::Handle();
          if (is_given_up_) return finish();
          running_ = segments_.size();
          for (HashSegment& segment : segments_) step(segment);
        });
  }

 private:
  bool open_views() {
    for (HashSegment& segment : segments_)
      if (!open_view(handle_.get(), &segment.view).ok()) return false;
    bool fresh = false;
    return read_state(segments_[0].view.get(), &state_, &fresh).ok() && state_.revision >= hash_.revision;
  }

  void step(HashSegment& segment) {
    const uint64_t bytes = buggify("mvcc: a hash reads one record at a time", 500'000) ? 1 : 32u << 20;
    executor_->offload(
        Lane::kScan, [self = shared_from_this(), &segment, bytes] { segment.step(bytes); },
        [self = shared_from_this(), this, &segment, before = segment.found.count] {
          if (alive_.expired()) return;
          records_ += segment.found.count - before;
          is_given_up_ = is_given_up_ || segment.has_failed || !hash_.on_progress(records_);
          if (segment.has_more && !is_given_up_) return step(segment);
          if (--running_ == 0) finish();
        });
  }

  void finish() {
    uint32_t crc = hash_.seed;
    Tally found;
    for (const HashSegment& segment : segments_) {
      crc = concatenate_crcs(crc, segment.crc, segment.bytes);
      found += segment.found;
    }
    segments_.clear();
    const bool differs =
        state_.revision == hash_.revision && state_.contents && state_.contents->records != found;
    hash_.done(is_given_up_ || differs ? std::nullopt : std::optional(crc));
  }

  Executor* const executor_;
  const std::weak_ptr<bool> alive_;
  ParallelHash hash_;
  EngineSession::Handle handle_;
  std::deque<HashSegment> segments_;
  State state_;  // of the views
  size_t running_ = 0;
  uint64_t records_ = 0;
  bool is_given_up_ = false;
};

}  // namespace

void hash_in_parallel(Executor* executor, EngineSession& engine, const Ledger& ledger,
                      std::weak_ptr<bool> alive, ParallelHash hash) {
  auto op = std::make_shared<ParallelHashOp>(executor, std::move(alive), std::move(hash), ledger);
  engine.with_engine([op](EngineSession::Handle handle) { op->start(std::move(handle)); });
}

}  // namespace quorate::mvcc
