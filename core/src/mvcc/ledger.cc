#include "mvcc/ledger.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace quorate::mvcc {

void Ledger::load_meta(plugin::ByteView key, plugin::ByteView stored) {
  change_meta({plugin::WriteKind::kPut, kMetaKeyspace, key, stored});
}

void Ledger::add(const WriteBatch& batch, int64_t current) {
  if (partial_.count != 0 && partial_main_ <= current)
    change({partial_main_, 0}, std::exchange(partial_, {}), {}, batch.number());
  for (const plugin::WriteOp& op : batch.operations()) {
    if (op.keyspace == kMetaKeyspace) {
      change_meta(op);
      continue;
    }
    Revision revision;
    bool tombstone = false;
    const bool ours = parse_record_key(op.key, &revision, &tombstone);
    QUORATE_ASSERT(ours, "a batch has the store's records");
    const Tally tally = tally_of(revision, tombstone);
    if (op.kind != plugin::WriteKind::kPut) {
      change(revision, {}, tally, batch.number());
    } else if (revision.main <= current) {
      change(revision, tally, {}, batch.number());
    } else {
      partial_ += tally;
      partial_main_ = revision.main;
    }
  }
}

void Ledger::change(Revision revision, const Tally& plus, const Tally& minus, uint64_t batch) {
  contents_.records += plus;
  contents_.records -= minus;
  count(revision.main, plus.count);
  while (static_cast<uint64_t>(revision.main) >> shift_ >= kMostRanges) {
    ++shift_;
    for (size_t i = 0; i < ranges_.size(); i += 2) {
      Range both = ranges_[i];
      if (i + 1 < ranges_.size()) {
        both.tally += ranges_[i + 1].tally;
        both.batch = std::max(both.batch, ranges_[i + 1].batch);
        both.removed += ranges_[i + 1].removed;
        both.digest += ranges_[i + 1].digest;
        both.proven = both.proven && ranges_[i + 1].proven;
      }
      ranges_[i / 2] = both;
    }
    ranges_.resize((ranges_.size() + 1) / 2);
  }
  const size_t at = static_cast<uint64_t>(revision.main) >> shift_;
  if (at >= ranges_.size()) ranges_.resize(at + 1);
  Range& range = ranges_[at];
  range.tally += plus;
  range.tally -= minus;
  range.removed += static_cast<uint32_t>(minus.count);
  range.batch = std::max(range.batch, batch);
  range.proven = false;
}

void Ledger::count(int64_t main, uint64_t added) {
  const int64_t at = main - sizes_from_, known = static_cast<int64_t>(sizes_.size());
  if (at < 0 || (added == 0 && at >= known)) return;
  if (at > known) {  // only what is compacted has gaps
    sizes_.clear();
    sizes_from_ = main;
  }
  if (at >= known) sizes_.push_back(0);
  uint8_t& size = sizes_[static_cast<size_t>(main - sizes_from_)];
  if (size == UINT8_MAX || (size == 0 && added == 0)) return;
  size = static_cast<uint8_t>(added == 0 ? size - 1U : std::min<uint64_t>(size + added, UINT8_MAX));
}

std::vector<int64_t> Ledger::borders(uint64_t parts, int64_t revision) const {
  const auto weight_of = [](const Range& range) {
    return static_cast<double>(range.tally.count + range.removed);
  };
  double total = 0;
  for (const Range& range : ranges_) total += weight_of(range);
  std::vector<int64_t> borders;
  double before = 0;  // the weight of the ranges before `at`
  size_t at = 0;
  for (uint64_t part = 1; part < parts && total > 0; ++part) {
    const double wanted = total * static_cast<double>(part) / static_cast<double>(parts);
    while (before + weight_of(ranges_[at]) <= wanted) before += weight_of(ranges_[at++]);
    const int64_t first = static_cast<int64_t>(at) * width();
    const auto revisions = static_cast<double>(std::min(width(), revision + 1 - first));
    const int64_t border =
        first + static_cast<int64_t>(revisions * (wanted - before) / weight_of(ranges_[at]));
    if (border > (borders.empty() ? 0 : borders.back())) borders.push_back(border);
  }
  return borders;
}

void Ledger::forget_removed() {
  for (Range& range : ranges_) range.removed = 0;
}

void Ledger::forget_before(int64_t main) {
  constexpr int64_t kAtOnce = 1 << 20;  // the next compaction goes on
  const int64_t most = std::min(kAtOnce, static_cast<int64_t>(sizes_.size()));
  const int64_t count = std::clamp<int64_t>(main - sizes_from_, 0, most);
  sizes_.erase(sizes_.begin(), sizes_.begin() + count);
  sizes_from_ += count;
}

std::optional<Proof> Ledger::proof(int64_t from, int64_t to) const {
  if (from < 0 || from >= to || from % width() != 0 || to % width() != 0) return std::nullopt;
  if (static_cast<uint64_t>(to / width()) > ranges_.size()) return std::nullopt;
  Proof out{from, to, {}, 0};
  for (auto i = static_cast<size_t>(from / width()); i < static_cast<size_t>(to / width()); ++i) {
    if (!ranges_[i].proven) return std::nullopt;
    out.records += ranges_[i].tally;
    out.digest += ranges_[i].digest;
  }
  return out;
}

void Ledger::change_meta(const plugin::WriteOp& op) {
  std::string key(op.key.chars(), op.key.size);
  if (auto had = meta_.find(key); had != meta_.end()) {
    contents_.meta -= {1, 0, had->second};
    if (op.kind != plugin::WriteKind::kPut) meta_.erase(had);
  }
  if (op.kind != plugin::WriteKind::kPut) return;
  const Tally tally = tally_of_meta(op.key, op.value);
  contents_.meta += tally;
  meta_[std::move(key)] = tally.digest;
}

}  // namespace quorate::mvcc
