#include "load/meter.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

namespace quorate::load {
namespace {

constexpr uint64_t kMeterSecondNs = 1'000'000'000;
constexpr uint64_t kSampledLoad = 64;  // a new name gets a row after so much load, on average

// A row's name in the table of callers: a byte for its kind, and the caller. In the table of pairs the prefix
// and its length follow.
class RowName {
 public:
  RowName(CallerName caller, std::string_view prefix) : caller_size_(1 + caller.text.size()) {
    bytes_[0] = caller.is_address ? 'a' : 'u';
    char* end = std::copy(caller.text.begin(), caller.text.end(), bytes_.data() + 1);
    end = std::copy(prefix.begin(), prefix.end(), end);
    *end++ = static_cast<char>(prefix.size());
    size_ = static_cast<size_t>(end - bytes_.data());
  }
  std::string_view of_caller() const { return {bytes_.data(), caller_size_}; }
  std::string_view of_pair() const { return {bytes_.data(), size_}; }

 private:
  std::array<char, 1 + kMaxCallerBytes + kMaxPrefixBytes + 1> bytes_;
  size_t caller_size_, size_;
};

CallerName caller_in(std::string_view row_name) { return {row_name.substr(1), row_name[0] == 'a'}; }

Counts scaled(const Counts& counts, double share) {
  const auto of = [share](uint64_t count) {
    return static_cast<uint64_t>(std::llround(static_cast<double>(count) * share));
  };
  return {.calls = of(counts.calls),
          .reads = of(counts.reads),
          .writes = of(counts.writes),
          .bytes = of(counts.bytes),
          .scanned_keys = of(counts.scanned_keys),
          .events = of(counts.events),
          .lease_grants = of(counts.lease_grants),
          .time_ns = of(counts.time_ns),
          .limited = of(counts.limited)};
}

bool is_idle(const Counts& counts) { return counts.load() == 0 && counts.bytes == 0 && counts.limited == 0; }

}  // namespace

Meter::Row* Meter::Table::find(std::string_view name) {
  const auto at = rows.find(name);
  return at == rows.end() ? nullptr : &at->second;
}

void Meter::add(uint64_t now_ns, CallerName caller, std::string_view key, const Counts& counts) {
  const Rows rows = rows_for(now_ns, caller, key, counts);
  const Counts added = counts;  // a copy cannot alias the rows, so it stays in registers
  const size_t slot = slot_;
  rows.caller->seconds[slot] += added;
  if (rows.prefix != nullptr) rows.prefix->seconds[slot] += added;
  if (rows.pair != nullptr) rows.pair->seconds[slot] += added;
}

void Meter::open_watch(uint64_t now_ns, CallerName caller, std::string_view key) {
  const Rows rows = rows_for(now_ns, caller, key, {.watches = 1});
  for (Row* row : {rows.caller, rows.prefix, rows.pair}) {
    if (row != nullptr) ++row->watches;
  }
}

void Meter::close_watch(CallerName caller, std::string_view key) {
  for (Row* row : rows_of_watch(caller, key)) {
    if (row != nullptr) --row->watches;
  }
}

void Meter::count_behind(CallerName caller, std::string_view key) {
  for (Row* row : rows_of_watch(caller, key)) {
    if (row != nullptr) ++row->behind;
  }
}

std::array<Meter::Row*, 3> Meter::rows_of_watch(CallerName caller, std::string_view key) {
  const auto first = [](std::initializer_list<Row*> rows) {
    const auto* const at = std::find_if(rows.begin(), rows.end(),
                                        [](const Row* row) { return row != nullptr && row->watches != 0; });
    return at == rows.end() ? nullptr : *at;
  };
  const std::string_view prefix = prefix_of(key), level = first_level(prefix);
  const RowName name(caller, prefix);
  return {first({callers_.find(name.of_caller()), &callers_.other}),
          first({prefixes_.find(prefix), prefixes_.find(level), &prefixes_.other}),
          first({pairs_.find(name.of_pair()), pairs_.find(RowName(caller, level).of_pair())})};
}

Meter::Rows Meter::rows_for(uint64_t now_ns, CallerName caller, std::string_view key, const Counts& counts) {
  if (now_ns >= next_second_ns_) advance(now_ns);
  const std::string_view prefix = prefix_of(key);
  const RowName name(caller, prefix);
  if (last_pair_ == nullptr || last_pair_->name != name.of_pair()) last_pair_ = pairs_.find(name.of_pair());
  if (last_pair_ == nullptr) return add_rows(caller, prefix, counts.load());
  return {last_pair_->caller, last_pair_->prefix, last_pair_};
}

Meter::Rows Meter::add_rows(CallerName caller, std::string_view prefix, uint64_t load) {
  for (Table* table : {&callers_, &prefixes_, &pairs_}) {
    if (table->rows.size() >= kMaxRows) prune(*table, kExactRows, false);
  }
  Rows rows{find_or_sample(callers_, RowName(caller, {}).of_caller(), load), nullptr, nullptr};
  if (!prefix.empty()) {
    rows.prefix = find_or_sample(prefixes_, prefix, load);
    if (rows.prefix == nullptr) rows.prefix = find_or_sample(prefixes_, prefix = first_level(prefix), load);
  }
  if (rows.caller != nullptr && (rows.prefix != nullptr || prefix.empty()))
    rows.pair = find_or_sample(pairs_, RowName(caller, prefix).of_pair(), load);
  if (rows.pair != nullptr) {
    rows.pair->caller = rows.caller;
    rows.pair->prefix = rows.prefix;
  }
  if (rows.caller == nullptr) rows.caller = &callers_.other;
  if (rows.prefix == nullptr && !prefix.empty()) rows.prefix = &prefixes_.other;
  return rows;
}

Meter::Row* Meter::find_or_sample(Table& table, std::string_view name, uint64_t load) {
  if (Row* row = table.find(name)) return row;
  if (table.rows.size() >= kExactRows) {
    // Knuth's generator, since a counter would keep missing a caller whose calls come at its period.
    sampler_ = sampler_ * 6364136223846793005u + 1442695040888963407u;
    if ((sampler_ >> 40) % kSampledLoad >= std::max<uint64_t>(load, 1)) return nullptr;
  }
  auto& [key, row] = *table.rows.try_emplace(std::string(name)).first;
  row.name = key;
  return &row;
}

void Meter::advance(uint64_t now_ns) {
  constexpr size_t kSlots = kWindowSeconds + 1;
  const uint64_t second = now_ns / kMeterSecondNs;
  const uint64_t passed = std::min<uint64_t>(second - second_, kSlots);
  const auto expire = [&](Row& row) {
    for (uint64_t n = 1; n <= passed; ++n)
      row.earlier += std::exchange(row.seconds[(second_ + n) % kSlots], {});
  };
  for (Table* table : {&callers_, &prefixes_, &pairs_}) {
    expire(table->other);
    for (auto& [name, row] : table->rows) expire(row);
  }
  const bool is_new_window = second / kWindowSeconds != second_ / kWindowSeconds;
  second_ = second;
  slot_ = second % kSlots;
  next_second_ns_ = (second + 1) * kMeterSecondNs;
  // Otherwise callers that are long gone would keep the later ones from being counted exactly.
  for (Table* table : {&callers_, &prefixes_, &pairs_}) {
    if (is_new_window && table->rows.size() >= kExactRows) prune(*table, kExactRows / 2, true);
  }
}

// Keeps the `keep` heaviest rows. The counts of the others move to the remainder.
void Meter::prune(Table& table, size_t keep, bool only_idle) {
  struct Ranked {
    uint64_t recent, earlier;
    Row* row;
  };
  std::vector<Ranked> ranked;
  ranked.reserve(table.rows.size());
  for (auto& [name, row] : table.rows) {
    Counts recent{.watches = row.watches};
    for (const Counts& counts : row.seconds) recent += counts;
    ranked.push_back({recent.load(), row.earlier.load(), &row});
  }
  const auto first_dropped = ranked.begin() + static_cast<ptrdiff_t>(keep);
  std::nth_element(ranked.begin(), first_dropped, ranked.end(), [](const Ranked& a, const Ranked& b) {
    return std::pair(a.recent, a.earlier) > std::pair(b.recent, b.earlier);
  });
  for (auto at = first_dropped; at != ranked.end(); ++at) {
    if (only_idle && at->recent != 0) continue;
    Row& row = *at->row;
    row.is_dropped = true;
    table.other.watches += row.watches;
    table.other.earlier += row.earlier;
    for (size_t slot = 0; slot < row.seconds.size(); ++slot) table.other.seconds[slot] += row.seconds[slot];
  }
  last_pair_ = nullptr;
  std::erase_if(pairs_.rows, [](const auto& item) {
    const Row& pair = item.second;
    return pair.caller->is_dropped || (pair.prefix != nullptr && pair.prefix->is_dropped);
  });
  std::erase_if(table.rows, [](const auto& item) { return item.second.is_dropped; });
}

Counts Meter::sum(const Row& row, uint64_t now_ns, bool totals) const {
  Counts counts = totals ? row.earlier : Counts();
  counts.watches = row.watches;
  counts.behind = row.behind;
  // As much of the oldest second is outside the window as has passed of the current one.
  const size_t oldest = (slot_ + 1) % row.seconds.size();
  const double share = static_cast<double>(next_second_ns_ - now_ns) / kMeterSecondNs;
  for (size_t slot = 0; slot < row.seconds.size(); ++slot)
    counts += slot == oldest && !totals ? scaled(row.seconds[slot], share) : row.seconds[slot];
  return counts;
}

Report Meter::report(uint64_t now_ns, Order order, bool totals) {
  if (now_ns >= next_second_ns_) advance(now_ns);
  struct Heaviest {
    const Row* pair;
    Counts counts;
  };
  std::unordered_map<const Row*, Heaviest> heaviest;
  for (const auto& [name, pair] : pairs_.rows) {
    const Heaviest found{&pair, sum(pair, now_ns, totals)};
    if (pair.prefix == nullptr || is_idle(found.counts)) continue;
    for (const Row* row : {pair.caller, pair.prefix}) {
      Heaviest& known = heaviest.try_emplace(row, found).first->second;
      if (is_heavier(found.counts, known.counts, order)) known = found;
    }
  }

  const auto list = [&](const Table& table) {
    std::vector<Entry> entries;
    for (const auto& [name, row] : table.rows) {
      Entry entry{.counts = sum(row, now_ns, totals)};
      if (is_idle(entry.counts)) continue;
      const auto known = heaviest.find(&row);
      const Row* pair = known == heaviest.end() ? nullptr : known->second.pair;
      const bool is_caller = &table == &callers_;
      if (is_caller || pair != nullptr) {
        const CallerName caller = caller_in(is_caller ? row.name : pair->caller->name);
        entry.caller = caller.text;
        entry.is_address = caller.is_address;
      }
      if (!is_caller || pair != nullptr) entry.prefix = is_caller ? pair->prefix->name : row.name;
      entries.push_back(std::move(entry));
    }
    if (const Counts other = sum(table.other, now_ns, totals); !is_idle(other))
      entries.push_back({.is_other = true, .counts = other});
    return entries;
  };
  Report report{.callers = list(callers_), .prefixes = list(prefixes_)};
  for (const Entry& entry : report.callers) report.total += entry.counts;
  for (Table* table : {&callers_, &prefixes_, &pairs_}) {
    table->other.behind = 0;
    for (auto& [name, row] : table->rows) row.behind = 0;
  }
  return report;
}

}  // namespace quorate::load
