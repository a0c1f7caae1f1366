// A Range, as far as it has come. Private to this folder.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "mvcc/read/read_op.h"
#include "mvcc/read/value_order.h"
#include "mvcc/stretch.h"
#include "runtime/turns.h"

namespace quorate::mvcc {

// measure(): look through the index → count (unless that saw all) → sort → sizes.
// next():    gather keys → records.
//
// In the order of keys nothing is kept but a place in the index. Of any other order there is a list of the
// entries that come next, made whenever it has run out or was given back: at one revision it is one order.
class Cursor final : public ReadOp, public RangeCursor {
 public:
  // `refused`: what measure() answers.
  Cursor(StoreImpl* store, const RangeQuery& query, Revision position, ReadError refused);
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
  std::shared_ptr<Cursor> hand_over() {
    wanted_ = nullptr;  // cancel() says so
    if (!listed_) forget_ahead();
    return self();
  }
  std::shared_ptr<Cursor> self() { return std::static_pointer_cast<Cursor>(shared_from_this()); }

 private:
  // A step in a later turn, unless nobody waits for it any more.
  template <typename F>
  void go_on(F step) {
    later([this, step = std::move(step)] {
      if (wanted()) step();
    });
  }
  bool wanted();
  bool sees(const KeyEntry& entry, KeyVersion* version) const { return visible(entry, position_, version); }

  void look();
  bool consider(KeyEntry& entry);
  void begin_count();
  void count(int64_t sign);
  void looked();
  void add(const FoundKey& found);
  void measured(ReadError error, std::string text);

  void make_list();
  size_t list_room() const;
  void list(const FoundKey& found);
  void sort();
  void sort_values();
  void values_sorted(const ValueOrder& values, ReadError error, const std::string& text);
  void sorted();
  const Stretch::Item* listed_at(int64_t place);
  void size_list();
  void drop_list();
  void take_turn(uint32_t seats);
  void give_back_turn(uint32_t but = 0);

  bool hold();
  bool wake(UniqueFunction<void(const Fetched&)> done);
  void serve();
  bool gather(const FoundKey& found);
  void gather_ahead();
  void gather_listed();
  void gather_keys();
  void gathered();
  bool may_be_cached();
  void keys_only();
  uint64_t size_of(const FoundKey& found) const;
  KeyValueView without_value(const FoundKey& found) const;
  void resolved(ReadError error, std::string text) override;
  void deliver(const Fetched& part);
  void forget_ahead();
  void rested();

  const std::string begin_, end_;
  RangeQuery query_;
  const RangePlan plan_;
  const Revision position_;
  const ReadError refused_;
  const std::weak_ptr<bool> store_lives_;  // a store may be replaced while a client reads
  const bool listed_;                      // the order is not that of the keys
  const bool few_;                         // and only its beginning is wanted: the list is short
  bool cancelled_ = false;
  UniqueFunction<bool()> wanted_;

  // Looking through the index.
  api::Interval rest_ = api::Interval::all();
  std::string resume_;  // what rest_ begins with
  bool only_count_ = false;
  RangeTotals totals_;
  bool is_measured_ = false;
  UniqueFunction<void(const RangeTotals&)> on_measured_;
  std::vector<FoundKey> ahead_;  // all that was found, if that is little

  Stretch list_;
  int64_t list_from_ = 0;        // the place of its first in the answer
  Stretch::Item behind_;         // the last one that was measured, or read
  int64_t listable_ = 0;         // so many are in the whole order,
  uint64_t listable_bytes_ = 0;  // and take so much of an answer
  bool looked_at_all_ = false;
  uint64_t value_bytes_ = 0;  // of the records that it reads
  const std::shared_ptr<Turns> turns_;
  uint32_t seats_ = 0;  // of the turns: 0 where the list does not outlast a turn of the loop, or is short
  uint64_t turn_since_ns_ = 0;

  // Reading.
  std::optional<bool> is_repeated_;
  uint32_t field_ = 0;       // see encode_as()
  int64_t read_ = 0;         // records
  uint64_t read_bytes_ = 0;  // before the last part
  uint64_t part_bytes_ = 0, part_limit_ = 0;
  int64_t part_records_ = 0;  // of the last part, and the first key of it
  std::string part_begin_;
  Stretch::Item part_behind_;
  UniqueFunction<void(const Fetched&)> on_read_;
  uint64_t resting_since_ns_ = 0;  // 0: it is not
  Executor* const executor_;
  TimerId timer_ = 0;
};

}  // namespace quorate::mvcc
