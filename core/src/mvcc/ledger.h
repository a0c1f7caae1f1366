// What the engine must hold after each batch: in all, and by ranges of revisions.
//
// The sums go into the state record (contents.h). The ranges stay in memory, so that a part of the engine can
// be compared with them, and a difference is found where it is. They are of equal width, which doubles when
// there are too many.
//
// [loop], but load*(), which belong to the start.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "mvcc/contents.h"
#include "mvcc/write_batch.h"

namespace quorate::mvcc {

class Ledger {
 public:
  struct Range {
    Tally tally;
    uint64_t batch = 0;    // the last one that has changed it
    uint64_t digest = 0;   // of its contents, if they were read since
    uint32_t removed = 0;  // records, since forget_removed()
    bool proven = false;
  };

  // What the engine was found with.
  void load(Revision revision, bool tombstone) { change(revision, tally_of(revision, tombstone), {}, 0); }
  void load_meta(plugin::ByteView key, plugin::ByteView stored);
  // The next batch, once nothing but its state record is still to come. Records above `current` belong to a
  // partial entry, and count from its last batch on.
  void add(const WriteBatch& batch, int64_t current);

  const Contents& contents() const { return contents_; }
  // Range i is of the main revisions [i * width, (i + 1) * width); behind the last one there is nothing.
  int64_t width() const { return int64_t{1} << shift_; }
  const std::vector<Range>& ranges() const { return ranges_; }
  // Range i holds what it should, and its contents have that digest, until it is changed again.
  void prove(size_t i, uint64_t digest) {
    ranges_[i].digest = digest;
    ranges_[i].proven = true;
  }
  // Of the ranges from one revision to another; none: they are not ranges of these, or not all are proven.
  std::optional<Proof> proof(int64_t from, int64_t to) const;
  // Ascending revisions that divide those up to `revision` into at most `parts` stretches. Each has about as
  // many records, counting those removed since forget_removed(), which the engine may still hold.
  std::vector<int64_t> borders(uint64_t parts, int64_t revision) const;
  void forget_removed();

  // How many records a revision has, at least; 0 where that was forgotten.
  uint32_t records_of(int64_t main) const {
    const int64_t at = main - sizes_from_;
    return at < 0 || at >= static_cast<int64_t>(sizes_.size()) ? 0 : sizes_[static_cast<size_t>(at)];
  }
  // Nobody asks for a revision before `main` any more.
  void forget_before(int64_t main);

 private:
  static constexpr size_t kMostRanges = 1u << 14;

  void change(Revision revision, const Tally& plus, const Tally& minus, uint64_t batch);
  void count(int64_t main, uint64_t added);  // 0: one was removed
  void change_meta(const plugin::WriteOp& op);

  Contents contents_;
  Tally partial_;  // of the partial entry's records so far
  int64_t partial_main_ = 0;
  uint32_t shift_ = 6;
  std::vector<Range> ranges_;
  // Of each revision from sizes_from_ on, up to 255: a byte for what takes a hundred elsewhere.
  std::deque<uint8_t> sizes_;
  int64_t sizes_from_ = 0;
  // Who overwrites or removes a meta record does not know it: the digest of each, by its key.
  std::unordered_map<std::string, uint64_t> meta_;
};

}  // namespace quorate::mvcc
