#include "mvcc/scrub.h"
#include "mvcc/index/index_records.h"
#include "telemetry/log.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace quorate::mvcc {
namespace {

// Of ranges in one part: most of an old history has been compacted away.
constexpr size_t kMostRanges = 1024;
constexpr char kMetaEnd = kNodeMetaPrefix + 1;

// Sums up the index records of a scan, as Part does with those that it expects.
class IndexSum final : public plugin::ReadSink {
 public:
  uint32_t entry(uint64_t, uint32_t, plugin::ByteView key, plugin::ByteView value) noexcept override {
    add(as_bytes(as_text(key).substr(kIndexPrefix.size())), value);
    return 1;
  }
  void add(plugin::ByteView record_key, plugin::ByteView stored) {
    KeyValueView kv;
    uint32_t size = 0;
    ++sum.count;
    if (open_index_record(record_key, stored, &kv, &size)) sum.digest += digest_of({}, stored);
  }
  Tally sum;
};

}  // namespace

// Some ranges of revisions, or all meta records.
class Scrub::Part final : public plugin::ReadSink {
 public:
  // `count` ranges from revision `first` on; 0: the meta records. `revisions_a_step`: see stride.
  Part(int64_t from, int64_t range_width, size_t count, int64_t revisions_a_step)
      : stride(revisions_a_step),
        first(from),
        width(range_width),
        found(std::max<size_t>(count, 1)),
        digests(found.size()),
        is_meta_(count == 0) {
    next_key_ = is_meta_ ? std::string(1, kNodeMetaPrefix) : key_of(first);
    end_key_ = is_meta_ ? std::string(1, kMetaEnd) : key_of(end());
  }

  bool is_meta() const { return is_meta_; }
  int64_t end() const { return first + width * static_cast<int64_t>(found.size()); }

  // The next step; blocks, on a helper thread.
  void read(plugin::Store* store) {
    cost_ = 0;
    more = false;
    if (!view_) status = open_view(store);
    if (!status.ok()) return release();
    const std::string begin = next_key_, end = end_of_step();
    plugin::ScanOptions options;
    options.keyspace = is_meta_ ? kMetaKeyspace : kRecordsKeyspace;
    options.begin = as_bytes(begin);
    options.end = as_bytes(end);
    options.read_ahead = kStepCost;
    options.fill_cache = 0;
    expected_index_ = {};
    status = view_->scan(options, this);
    if (compares_index_ && status.ok() && damage.empty())
      compare_index_records(begin, more ? next_key_ : end);
    if (!is_meta_) pace(main_of(begin), end);
    if (!damage.empty()) more = false;
    if (!more || !is_meta_ || !status.ok()) release();
    ++steps;
  }

  // On a helper thread, after the last step.
  void release() { view_.reset(); }

  uint32_t entry(uint64_t, uint32_t, plugin::ByteView key, plugin::ByteView value) noexcept override {
    if (cost_ >= kStepCost) {
      next_key_.assign(key.chars(), key.size);
      more = true;
      return 0;
    }
    cost_ += key.size + value.size + kEntryCost;
    return is_meta_ ? take_meta(key, value) : take_record(key, value);
  }

  // Revisions that a step asks for: about what it can read. An engine prepares a block of every file that a
  // scan may come to, and with large records that is much more than the step reads.
  int64_t stride;
  const int64_t first, width;
  std::vector<Tally> found;  // of each range
  std::vector<uint64_t> digests;
  State state;  // that the first view holds
  uint64_t steps = 0;
  uint64_t step_ns = 0;  // that the last one took
  plugin::Status status;
  std::string damage;  // of an entry that is there
  std::string index_damage;
  bool more = false;  // to be read

 private:
  // Later views agree with the first one on the ranges that have not changed since, and only those are
  // compared.
  plugin::Status open_view(plugin::Store* store) {
    State current;
    bool fresh = false;
    plugin::Status s = mvcc::open_view(store, &view_);
    if (s.ok()) s = read_state(view_.get(), &current, &fresh);
    if (!s.ok()) return s;
    if (steps == 0) state = current;
    partial_revision_ = current.has_partial_entry ? current.revision + 1 : 0;
    compares_index_ = !is_meta_ && current.index_records == IndexRecords::kComplete;
    if (current.batch >= state.batch) return s;
    return plugin::Status(plugin::Code::kViewExpired, "the engine was reopened at an earlier batch");
  }
  void compare_index_records(const std::string& from, const std::string& to) {
    const std::string begin = std::string(kIndexPrefix) + from, end = std::string(kIndexPrefix) + to;
    plugin::ScanOptions options;
    options.keyspace = kMetaKeyspace;
    options.begin = as_bytes(begin);
    options.end = as_bytes(end);
    options.fill_cache = 0;
    IndexSum found_index;
    status = view_->scan(options, &found_index);
    if (status.ok() && found_index.sum != expected_index_.sum)
      index_damage = "revisions " + std::to_string(main_of(from)) + " to " + std::to_string(main_of(to));
  }
  static std::string key_of(int64_t main) { return std::string(as_text(RecordKey({main, 0}, false).view())); }
  static int64_t main_of(const std::string& key) {
    Revision revision;
    bool tombstone = false;
    return parse_record_key(as_bytes(key), &revision, &tombstone) ? revision.main : 0;
  }
  std::string end_of_step() const {
    if (is_meta_ || stride >= end() - main_of(next_key_)) return end_key_;
    return key_of(main_of(next_key_) + stride);
  }
  // After a step from revision `from` to the key `to`, or to where it had read enough.
  void pace(int64_t from, const std::string& to) {
    if (more) {
      stride = std::max<int64_t>(1, main_of(next_key_) - from);
    } else if (to != end_key_) {
      next_key_ = to;
      more = true;
      if (cost_ < kStepCost / 2) stride *= 2;
    }
  }
  uint32_t take_record(plugin::ByteView key, plugin::ByteView value) {
    Revision revision;
    bool tombstone = false;
    plugin::ByteView record;
    if (!parse_record_key(key, &revision, &tombstone) || revision.main < first || revision.main >= end()) {
      damage = "the engine holds a record with an invalid key";
    } else if (!open_record(key, value, &record)) {
      damage = "the record of " + describe(revision) + " fails its checksum";
    } else {
      const Tally tally = tally_of(revision, tombstone);
      const auto range = static_cast<size_t>((revision.main - first) / width);
      if (revision.main != partial_revision_) {
        found[range] += tally;
        digests[range] += digest_of(tally, value);
      }
      index_record_.clear();
      if (compares_index_ && append_index_record(key, record, &index_record_))
        expected_index_.add(key, as_bytes(index_record_));
    }
    return damage.empty() ? 1 : 0;
  }
  uint32_t take_meta(plugin::ByteView key, plugin::ByteView value) {
    plugin::ByteView record;
    if (!open_record(key, value, &record))
      damage = "the meta record '" + std::string(as_text(key).substr(1)) + "' fails its checksum";
    else
      found[0] += tally_of_meta(key, value);
    return damage.empty() ? 1 : 0;
  }

  const bool is_meta_;
  std::string next_key_, end_key_;
  plugin::Ref<plugin::ReadView> view_;
  uint64_t cost_ = 0;
  int64_t partial_revision_ = 0;  // of the view; the ledger does not count its records yet
  bool compares_index_ = false;
  IndexSum expected_index_;  // of this step
  std::string index_record_;
};

Scrub::~Scrub() {
  if (timer_ != 0) runtime_.executor->cancel(timer_);
}

void Scrub::end_callbacks() {
  if (timer_ != 0) runtime_.executor->cancel(std::exchange(timer_, 0));
  alive_.reset();
}

// Steps are half full at worst, and each range may end with one that is almost empty.
uint64_t Scrub::step_interval_ns() const {
  const Ledger& ledger = writer_.ledger();
  const uint64_t cost = *logical_size_ + ledger.contents().records.count * (kEntryCost + kChecksumSize);
  const uint64_t steps = 2 * cost / kStepCost + ledger.ranges().size() + 1;
  return std::min(interval_ns_, pass_ns_ / steps);
}

void Scrub::start(uint64_t offset) {
  if (interval_ns_ == 0) return;
  const Ledger& ledger = writer_.ledger();
  if (!ledger.ranges().empty())
    next_ = static_cast<int64_t>(offset % ledger.ranges().size()) * ledger.width();
  pass_began_ns_ = runtime_.executor->clock().monotonic_ns();
  rest(interval_ns_);
}

void Scrub::rest(uint64_t for_ns) {
  timer_ = runtime_.executor->at(runtime_.executor->clock().monotonic_ns() + for_ns,
                                 [this, alive = std::weak_ptr<bool>(alive_)] {
                                   if (alive.expired()) return;
                                   timer_ = 0;
                                   step();
                                 });
}

void Scrub::release_view() {
  if (part_ == nullptr || !part_->is_meta()) return;
  runtime_.executor->offload(
      Lane::kBulk, [part = std::exchange(part_, nullptr)] { part->release(); }, nullptr);
}

void Scrub::step() {
  if (part_ == nullptr) part_ = next_part();
  engine_.with_engine([this, alive = std::weak_ptr<bool>(alive_)](EngineSession::Handle lease) {
    if (alive.expired()) return;
    if (lease.get() == nullptr || part_ == nullptr) return rest(interval_ns_);
    auto handle = std::make_shared<EngineSession::Handle>(std::move(lease));
    runtime_.executor->offload(
        Lane::kBulk,
        [handle, part = part_, &clock = writer_.stopwatch()] {
          const uint64_t began_ns = clock.monotonic_ns();
          part->read(handle->get());
          part->step_ns = clock.monotonic_ns() - began_ns;
        },
        [this, handle, part = part_, alive] {
          *handle = EngineSession::Handle();
          if (!alive.expired()) on_read(part);
        });
  });
}

// As many ranges as a step can read.
std::shared_ptr<Scrub::Part> Scrub::next_part() const {
  const Ledger& ledger = writer_.ledger();
  const auto first = static_cast<size_t>(next_ / ledger.width());
  size_t end = first;
  for (uint64_t cost = 0; end < ledger.ranges().size() && end - first < kMostRanges; ++end) {
    cost += ledger.ranges()[end].tally.count * 2 * kEntryCost;
    if (cost > kStepCost && end != first) break;
  }
  return std::make_shared<Part>(static_cast<int64_t>(first) * ledger.width(), ledger.width(), end - first,
                                stride_);
}

void Scrub::on_read(const std::shared_ptr<Part>& part) {
  if (part != part_) return rest(interval_ns_);  // it was given up meanwhile
  stride_ = part->stride;
  busy_ns_ += part->step_ns;
  if (part->more && part->status.ok()) return rest(part->is_meta() ? 0 : step_interval_ns());
  part_.reset();
  if (part->status.ok()) {
    const std::string wrong = part->damage.empty() ? compare(*part) : part->damage;
    if (!wrong.empty() && !part->is_meta()) return mend(part, wrong);
    if (!wrong.empty()) engine_.report_damage(wrong);
    if (!part->index_damage.empty()) writer_.abandon_index_records(part->index_damage);
  } else if (part->status.code() == plugin::Code::kCorruption) {
    engine_.report_damage(std::string(part->status.text()));
  } else {
    return rest(interval_ns_);  // it was reopened, or cannot be read now, which the writer notices, too
  }
  advance(*part);
}

// What is wrong; empty: nothing.
std::string Scrub::compare(const Part& part) {
  Ledger& ledger = writer_.ledger();
  if (part.is_meta()) {  // the view has the tally of its own moment
    if (!part.state.contents) return {};
    Contents found = *part.state.contents;
    found.meta = part.found[0];
    return describe_difference(*part.state.contents, found);
  }
  if (ledger.width() != part.width) return {};  // the ranges are others now: next time
  for (size_t i = 0; i < part.found.size(); ++i) {
    const size_t at = static_cast<size_t>(part.first / part.width) + i;
    const Ledger::Range& range = ledger.ranges()[at];
    if (range.batch > part.state.batch) continue;
    if (range.tally != part.found[i]) return describe_difference(range.tally, part.found[i]);
    ledger.prove(at, part.digests[i]);
  }
  if (std::optional<Proof> proof = ledger.proof(part.first, part.end())) writer_.report_proof(*proof);
  return {};
}

void Scrub::mend(const std::shared_ptr<Part>& part, const std::string& wrong) {
  mender_(
      part->first, part->end(),
      [this, part, wrong, alive = std::weak_ptr<bool>(alive_)](uint64_t written, const std::string& lost) {
        if (alive.expired()) return;
        if (written != 0 && runtime_.log != nullptr) {
          const std::string text = "the storage engine had lost data: " + wrong + "; " +
                                   std::to_string(written) + " records were written again from memory";
          log_error(runtime_.log, text);
        }
        if (!lost.empty())
          engine_.report_damage(lost);
        else if (written == 0)
          engine_.report_damage(wrong);
        advance(*part);
      });
}

void Scrub::advance(const Part& part) {
  if (!part.is_meta()) {
    next_ = part.end();
    return rest(step_interval_ns());
  }
  next_ = 0;
  const uint64_t now = runtime_.executor->clock().monotonic_ns();
  // An engine may step over millions of deleted entries in a store that has hardly any records.
  constexpr uint64_t kRestPerWork = 100, kMaxIntervals = 300;
  const uint64_t pass_ns = std::clamp(std::exchange(busy_ns_, 0) * kRestPerWork, kStepsOfPass * interval_ns_,
                                      kMaxIntervals * interval_ns_);
  pass_began_ns_ = std::max(now + std::max<uint64_t>(part.steps, 1) * interval_ns_, pass_began_ns_ + pass_ns);
  rest(pass_began_ns_ - now);
}

}  // namespace quorate::mvcc
