#include "server/disk/salvage/key_records.h"

#include <algorithm>
#include <map>
#include <unordered_set>

#include "mvcc/index/index_records.h"
#include "server/disk/salvage/surplus.h"

namespace quorate::server::salvage {
namespace {

using mvcc::kRecordsKeyspace;
using mvcc::Tally;

// What a record's key says.
struct RecordId {
  mvcc::Revision revision;
  bool is_tombstone = false;

  bool parse(std::string_view key) { return mvcc::parse_record_key(as_bytes(key), &revision, &is_tombstone); }
  std::string key() const { return std::string(as_text(mvcc::RecordKey(revision, is_tombstone).view())); }
  Tally tally() const { return mvcc::tally_of(revision, is_tombstone); }
  auto operator<=>(const RecordId&) const = default;
};

class RecordCopier {
 public:
  RecordCopier(const mvcc::State& state, Reader& from, Writer& to, SalvageLoss* loss)
      : state_(state), from_(from), to_(to), loss_(*loss) {}

  CopiedRecords run() {
    // Records above the state's revision belong to an entry that the log applies again.
    const RecordId end{{(loss_.is_end_unknown ? mvcc::State::kMaxRevision : state_.revision) + 1, 0}};
    const std::vector<Gap> gaps = from_.scan(kRecordsKeyspace, RecordId{{1, 0}}.key(), end.key(), copy_);
    if (!knows_all() && state_.index_records == mvcc::IndexRecords::kComplete) read_index_records(end);
    for (const Gap& gap : gaps)
      if (!knows_all()) search_gap(gap);
    if (!knows_all() && state_.contents) remove_surplus();
    if (!knows_all()) report_unnamed();
    report_named();
    merge_ranges();

    CopiedRecords copied{last_revision(), {}};
    std::unordered_set<const std::string*> seen;
    for (auto at = versions_.rbegin(); at != versions_.rend(); ++at) {
      const Version& version = at->second;
      if (seen.insert(version.key).second && version.lease != 0) copied.leases.insert(version.lease);
    }
    return copied;
  }

 private:
  struct Version {
    const std::string* key = nullptr;  // in keys_
    int64_t lease = 0;
    bool has_record = false, has_index_record = false;
  };
  using Range = SalvageLoss::Revisions;

  bool knows_all() const { return state_.contents && state_.contents->records == known_; }
  int64_t last_revision() const { return versions_.empty() ? 0 : versions_.rbegin()->first.revision.main; }
  // Without a state record, nothing is known about compactions.
  bool may_be_compacted(int64_t main) const { return loss_.is_end_unknown || main <= state_.compacted; }

  Version& add(const RecordId& id, const mvcc::KeyValueView& kv) {
    const auto [at, is_new] = versions_.try_emplace(id, Version{&*keys_.emplace(kv.key).first, kv.lease});
    if (is_new) known_ += id.tally();
    return at->second;
  }

  bool copy(std::string_view key, std::string_view stored) {
    RecordId id;
    plugin::ByteView record;
    mvcc::KeyValueView kv;
    if (!id.parse(key) || !mvcc::open_record(as_bytes(key), as_bytes(stored), &record) ||
        !mvcc::decode(record, &kv) || kv.key.empty() || (!id.is_tombstone && kv.mod != id.revision.main))
      return false;
    add(id, kv).has_record = true;
    to_.put(kRecordsKeyspace, key, stored);
    return true;
  }

  void read_index_records(const RecordId& end) {
    const std::string prefix(mvcc::kIndexPrefix);
    from_.scan(mvcc::kMetaKeyspace, prefix, prefix + end.key(),
               [&](std::string_view key, std::string_view stored) {
                 key.remove_prefix(std::min(prefix.size(), key.size()));
                 RecordId id;
                 mvcc::KeyValueView kv;
                 uint32_t size = 0;
                 if (!id.parse(key) || !mvcc::open_index_record(as_bytes(key), as_bytes(stored), &kv, &size))
                   return false;
                 add(id, kv).has_index_record = true;
                 return true;
               });
    for (const auto& [id, version] : versions_) {
      if (version.has_record) continue;
      if (id.is_tombstone)  // it holds nothing but the key
        to_.put(kRecordsKeyspace, id.key(),
                with_checksum(id.key(), as_text(mvcc::encode({.key = *version.key}).view())));
      else
        from_.get(kRecordsKeyspace, id.key(), copy_);
    }
  }

  // Looks up the records that the gap may have. Compacted history is sparse, so the effort is limited.
  void search_gap(const Gap& gap) {
    constexpr int64_t kMaxLookups = 1 << 24, kMaxMisses = 128, kBeyondEstimate = 1024;
    RecordId after, before;
    after.parse(gap.after);
    before.parse(gap.before);
    const auto last = [&] {
      return std::min(before.revision.main - (before.revision.sub == 0 ? 1 : 0),
                      std::max(state_.revision, last_revision()) + kBeyondEstimate);
    };
    const int64_t first = std::max(after.revision.main, last() - kMaxLookups);
    const int64_t misses =
        std::clamp<int64_t>(kMaxLookups / std::max<int64_t>(last() - first, 1), 1, kMaxMisses);
    for (int64_t main = first; main <= last() && !knows_all(); ++main)
      search_revision(std::max(after.revision, mvcc::Revision{main, 0}), may_be_compacted(main) ? misses : 1);
    gaps_.push_back({after.revision.main, loss_.is_end_unknown ? std::min(last(), last_revision()) : last()});
  }

  void search_revision(mvcc::Revision at, int64_t max_misses) {
    for (int64_t misses = 0; misses < max_misses; ++at.sub) {
      Reader::Found found = from_.get(kRecordsKeyspace, RecordId{at, false}.key(), copy_);
      if (found != Reader::Found::kIntact &&
          from_.get(kRecordsKeyspace, RecordId{at, true}.key(), copy_) == Reader::Found::kIntact)
        found = Reader::Found::kIntact;
      if (found == Reader::Found::kDamaged) return;
      misses = found == Reader::Found::kIntact ? 0 : misses + 1;
    }
  }

  // Tries three explanations for records that should have been deleted, the cheapest first.
  void remove_surplus() {
    std::vector<RecordId> unpaired, obsolete, live, all;
    std::unordered_set<const std::string*> seen;
    for (auto at = versions_.rbegin(); at != versions_.rend(); ++at) {
      const auto& [id, version] = *at;
      if (id.revision.main > state_.compacted) continue;
      if (version.has_record != version.has_index_record) unpaired.push_back(id);
      const bool is_obsolete =
          !seen.insert(version.key).second || (id.is_tombstone && id.revision.main < state_.compacted);
      (is_obsolete ? obsolete : live).push_back(id);
      all.push_back(id);
    }
    if (remove_if_proven(unpaired, {}) || remove_if_proven(obsolete, live)) return;
    // An unfinished compaction leaves obsolete records that the tally still counts.
    if (!obsolete.empty()) remove_if_proven({}, all);
  }

  // Removes all of `surplus` and some of `candidates`, if exactly the expected records then remain.
  bool remove_if_proven(std::vector<RecordId> surplus, std::vector<RecordId> candidates) {
    Tally rest = known_;
    rest -= state_.contents->records;
    for (const RecordId& id : surplus) rest -= id.tally();
    std::ranges::sort(candidates);
    std::vector<Tally> tallies(candidates.size());
    std::ranges::transform(candidates, tallies.begin(), &RecordId::tally);
    const auto found = find_surplus(tallies, rest);
    if (!found) return false;
    for (const size_t i : *found) surplus.push_back(candidates[i]);
    for (const RecordId& id : surplus) {
      to_.remove(kRecordsKeyspace, id.key());
      known_ -= id.tally();
      versions_.erase(id);
    }
    return true;
  }

  // Each revision above the compacted one has records, which are numbered from 0.
  void find_silent_gaps() {
    mvcc::Revision previous{std::max<int64_t>(state_.compacted, 1), 0};
    const auto follow = [&](mvcc::Revision next) {
      if (may_be_compacted(next.main)) return;
      if (next != mvcc::Revision{previous.main, previous.sub + 1} &&
          next != mvcc::Revision{previous.main + 1, 0})
        gaps_.push_back({previous.main, next.main - (next.sub == 0 ? 1 : 0)});
      previous = next;
    };
    for (const auto& [id, version] : versions_) follow(id.revision);
    follow({state_.revision + 1, 0});
  }

  // Whether the mean revision of the missing records lies within the gaps.
  bool gaps_explain(const Tally& missing) const {
    if (gaps_.empty()) return false;
    const auto first = static_cast<uint64_t>(std::ranges::min(gaps_, {}, &Range::first).first);
    const auto last = static_cast<uint64_t>(std::ranges::max(gaps_, {}, &Range::last).last);
    return missing.mains - missing.count * first <= missing.count * (last - first);
  }

  void report_unnamed() {
    find_silent_gaps();
    if (state_.contents && known_.count > state_.contents->records.count) {
      loss_.surplus_records = known_.count - state_.contents->records.count;
      loss_.doubtful_until = state_.compacted > 0 ? state_.compacted : state_.revision;
    } else if (state_.contents) {
      Tally missing = state_.contents->records;
      missing -= known_;
      loss_.lost_records = missing.count;
      if (!gaps_explain(missing)) gaps_ = {{1, state_.revision}};
    }
    loss_.revisions = gaps_;
    for (const Range& gap : gaps_) loss_.doubtful_until = std::max(loss_.doubtful_until, gap.last);
  }

  // The values of which only the index record is left.
  void report_named() {
    for (const auto& [id, version] : versions_) {
      if (version.has_record || id.is_tombstone) {
        loss_.keys.erase(*version.key);
        continue;
      }
      ++loss_.lost_records;
      loss_.revisions.push_back({id.revision.main, id.revision.main});
      loss_.keys[*version.key] = KeyLoss::kMissing;
    }
  }

  void merge_ranges() {
    std::vector<Range> ranges = std::exchange(loss_.revisions, {});
    std::ranges::sort(ranges, {}, &Range::first);
    for (const Range& range : ranges) {
      if (loss_.revisions.empty() || range.first > loss_.revisions.back().last + 1)
        loss_.revisions.push_back(range);
      loss_.revisions.back().last = std::max(loss_.revisions.back().last, range.last);
    }
  }

  const mvcc::State& state_;
  Reader& from_;
  Writer& to_;
  SalvageLoss& loss_;
  const Visitor copy_ = [this](std::string_view key, std::string_view stored) { return copy(key, stored); };
  std::unordered_set<std::string> keys_;
  std::map<RecordId, Version> versions_;
  Tally known_;  // of versions_
  std::vector<Range> gaps_;
};

}  // namespace

CopiedRecords copy_key_records(const mvcc::State& state, Reader& from, Writer& to, SalvageLoss* loss) {
  return RecordCopier(state, from, to, loss).run();
}

}  // namespace quorate::server::salvage
