// A Range, as far as it has come. Private to this folder.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/buggify.h"
#include "mvcc/read/read_op.h"

namespace quorate::mvcc {

// measure(): look through the index → count (unless that saw all) → sort → sizes.
// next():    gather keys → records.
class Cursor : public ReadOp, public RangeCursor {
 public:
  static constexpr size_t kLookSlice = 2048;  // index entries of one turn
  static constexpr size_t kScanSlice = 4096;  // the same while it reads: a part of a long answer is one slice
  static constexpr size_t kAhead = 1024;  // keys that are kept when they were measured: fewer than a slice
  static constexpr uint32_t kReplyField = 2;  // of a record in a RangeResponse

  // `held`: from this revision on nothing is compacted now.
  static std::shared_ptr<Cursor> make(ReadContext& store, const RangeQuery& query, int64_t held = INT64_MAX);
  // `refused`: what measure() answers.
  Cursor(ReadContext* store, const RangeQuery& query, Revision position, ReadError refused);
  ~Cursor() override;

  void measure(UniqueFunction<void(const RangeTotals&)> done) override;
  void next(uint64_t max_bytes, UniqueFunction<void(const Fetched&)> done) override;
  void encode_as(uint32_t field) override { field_ = field; }
  void again(UniqueFunction<void(const Fetched&)> done) override;
  std::shared_ptr<RangeCursor> beside(const RangeQuery&, const RangeTotals* measured) override;
  void rest(bool resting) override;
  void cancel() override;
  // Looked at between slices: who is not wanted any more is cancelled. Null: until cancel().
  void while_wanted(UniqueFunction<bool()> wanted) { wanted_ = std::move(wanted); }
  // To whoever reads on in their own time, which thousands may do.
  virtual std::shared_ptr<Cursor> hand_over() {
    wanted_ = nullptr;  // cancel() says so
    return self();
  }
  std::shared_ptr<Cursor> self() { return std::static_pointer_cast<Cursor>(shared_from_this()); }

 protected:
  // ---- What depends on the order.
  virtual void begin_measuring() = 0;  // ends in measured()
  virtual void looked() = 0;           // the count is known
  virtual void gather_rest() = 0;      // calls gather(), then gathered()
  virtual void rewind() = 0;           // to the beginning of the last part
  virtual void shrink() = 0;           // the client has stopped reading
  // It has not read for so long. Returns after how long more can be freed.
  virtual uint64_t shrink_after(uint64_t /*idle_ns*/) { return UINT64_MAX; }

  // A step in a later turn, unless nobody waits for it any more.
  template <typename F>
  void go_on(F step) {
    later([this, step = std::move(step)] {
      if (wanted()) step();
    });
  }
  bool wanted() override;
  bool sees(const KeyEntry& entry, KeyVersion* version) const { return visible(entry, position_, version); }

  // Counts a slice of rest_, and passes what the filters leave to `take`, until that refuses one. kEnough:
  // the keys that follow change nothing but the count, and the index has that.
  enum class Looked { kPaused, kEnough, kAll };
  template <typename IsFull, typename Take>
  Looked look_at_slice(IsFull is_full, Take take) {
    size_t left = buggify("mvcc: a look at one key") ? 1 : kLookSlice;
    Looked result = Looked::kAll;
    store_.index.scan_since(rest_, totals_.read_revision, [&](KeyEntry& entry) {
      if (left-- == 0 || is_full()) {
        result = Looked::kPaused;
        resume_ = entry.key();
        return false;
      }
      FoundKey found{&entry, {}};
      if (!sees(entry, &found.version)) return true;
      if (!is_measured_) ++totals_.count;
      if (only_count_ || (plan_.filtered && !passes_filters(query_, found.version)) || take(found))
        return true;
      only_count_ = true;
      if (is_measured_) return false;
      if (position_.sub == 0) result = Looked::kEnough;
      return position_.sub != 0;
    });
    if (result == Looked::kPaused) rest_ = query_.interval.rest(resume_);
    return result;
  }
  void begin_count();
  void add(const FoundKey& found, uint64_t max_ahead_bytes = 0);
  void measured(ReadError error, std::string text);

  void serve();
  bool gather(const FoundKey& found);
  void gathered();
  uint64_t size_of(const FoundKey& found) const;
  void resolved(ReadError error, std::string text) override;

  const std::string begin_, end_;
  RangeQuery query_;
  const RangePlan plan_;
  const Revision position_;
  const ReadError refused_;
  const std::weak_ptr<bool> store_lives_;  // a store may be replaced while a client reads
  Executor* const executor_;

  // Looking through the index.
  api::Interval rest_ = api::Interval::all();
  std::string resume_;  // what rest_ begins with
  bool only_count_ = false;
  RangeTotals totals_;
  bool is_measured_ = false;
  std::vector<FoundKey> ahead_;  // all that was found, if that is little

  // Reading.
  int64_t read_ = 0;         // records
  uint64_t read_bytes_ = 0;  // before the last part
  std::string part_begin_;

 private:
  void count(int64_t sign);
  bool hold();
  bool wake(UniqueFunction<void(const Fetched&)> done);
  bool may_evict();
  void keys_only();
  KeyValueView without_value(const FoundKey& found) const;
  void deliver(const Fetched& part);
  void rested();

  bool cancelled_ = false;
  UniqueFunction<bool()> wanted_;
  UniqueFunction<void(const RangeTotals&)> on_measured_;
  std::optional<bool> is_repeated_;
  uint32_t field_ = 0;  // see encode_as()
  uint64_t part_bytes_ = 0, part_limit_ = 0;
  int64_t part_records_ = 0;  // of the last part
  UniqueFunction<void(const Fetched&)> on_read_;
  uint64_t resting_since_ns_ = 0;  // 0: it is not
  TimerId timer_ = 0;
};

}  // namespace quorate::mvcc
