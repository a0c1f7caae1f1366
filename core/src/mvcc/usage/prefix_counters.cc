#include "mvcc/usage/prefix_counters.h"

#include "base/buggify.h"
#include "mvcc/read/read_context.h"

namespace quorate::mvcc {
namespace {

void count_version(const KeyVersion& version, bool is_current, UsageSums* sums) {
  (is_current ? sums->current_bytes : sums->history_bytes) += logical_record_size(version);
  sums->keys += is_current ? 1 : 0;
}

// Returns the number of old versions.
uint32_t count_key(const KeyEntry& entry, UsageSums* sums) {
  count_version(entry.newest(), entry.live(), sums);
  const OldVersions* older = entry.older;
  if (older == nullptr) return 0;
  for (uint32_t i = older->begin; i < older->end; ++i) count_version(version_of(*older->at(i)), false, sums);
  return older->end - older->begin;
}

}  // namespace

void PrefixCounters::set_prefixes(std::shared_ptr<const PrefixSet> prefixes) {
  const std::shared_ptr<const PrefixSet> before = std::exchange(prefixes_, std::move(prefixes));
  const std::vector<Counter> counted = std::exchange(counters_, {});
  if (!prefixes_) return;
  for (const std::string& prefix : prefixes_->prefixes()) {
    const uint32_t at = before ? before->find(prefix) : PrefixSet::kNone;
    const bool stays = at != PrefixSet::kNone && before->prefixes()[at] == prefix;
    counters_.push_back(stays ? counted[at] : Counter{{}, prefix});
  }
}

bool PrefixCounters::count_slice(const KeyIndex& index) {
  constexpr int64_t kSliceCost = 32'000, kKeyCost = 16;  // in versions
  int64_t budget = buggify("mvcc: a quota counts one key at a time", 900'000) ? 1 : kSliceCost;
  for (size_t i = 0; i < counters_.size(); ++i) {
    Counter& counter = counters_[i];
    const std::optional<std::string> from = std::exchange(counter.uncounted_from, std::nullopt);
    if (!from) continue;
    const std::string end = api::prefix_end(prefixes_->prefixes()[i]);
    index.scan(api::Interval::of(*from, end), [&](const KeyEntry& entry) {
      if (budget <= 0)
        counter.uncounted_from = entry.key();
      else
        budget -= kKeyCost + count_key(entry, &counter.sums);
      return !counter.uncounted_from;
    });
    if (counter.uncounted_from) return true;
  }
  return false;
}

UsageSums* PrefixCounters::sums_with(std::string_view key) {
  const uint32_t at = prefixes_->find(key);
  if (at == PrefixSet::kNone) return nullptr;
  Counter& counter = counters_[at];
  return !counter.uncounted_from || key < *counter.uncounted_from ? &counter.sums : nullptr;
}

void PrefixCounters::on_added(std::string_view key, const KeyVersion& version, const KeyVersion* replaced) {
  UsageSums* const sums = sums_with(key);
  if (sums == nullptr) return;
  count_version(version, !version.tombstone, sums);
  if (replaced == nullptr) return;
  --sums->keys;
  sums->current_bytes -= logical_record_size(*replaced);
  sums->history_bytes += logical_record_size(*replaced);
}

void PrefixCounters::on_compacted(std::string_view key, const KeyVersion& version) {
  if (UsageSums* const sums = sums_with(key)) sums->history_bytes -= logical_record_size(version);
}

void PrefixCounters::count(ReadContext& store, const std::shared_ptr<const PrefixSet>& prefixes) {
  if (prefixes_ == prefixes) return;
  set_prefixes(prefixes);
  if (!is_counting_) count_in_slices(store);
}

void PrefixCounters::count_in_slices(ReadContext& store) {
  is_counting_ = count_slice(store.index);
  if (!is_counting_) return;
  const auto next = [this, &store] { count_in_slices(store); };
  if (!buggify("mvcc: a quota is counted slowly", 900'000)) return store.post_slice(next);
  store.scope().after(20'000'000, next);
}

}  // namespace quorate::mvcc
