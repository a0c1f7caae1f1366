#include "mvcc/usage/tree.h"

#include <algorithm>
#include <tuple>

namespace quorate::mvcc {

void UsageSums::add(const UsageSums& other) {
  keys += other.keys;
  current_bytes += other.current_bytes;
  history_bytes += other.history_bytes;
  writes += other.writes;
}

void UsageTree::add(std::string_view key, const UsageSums& sums) {
  while (!open_.empty() && !key.starts_with(path_)) close_prefix();
  const std::string_view head = key.substr(0, UsageQuery::kMaxNameBytes);
  size_t end = open_.empty() ? query_.prefix.size() : path_.size();
  while (open_.size() < query_.depth && (end = head.find(query_.delimiter, end)) != std::string_view::npos) {
    open_.push_back({++end, {}});
    path_.assign(head.substr(0, end));
  }
  complete(key, true, sums);
}

void UsageTree::close_prefix() {
  const UsageSums sums = open_.back().sums;
  open_.pop_back();
  complete(path_, false, sums);
  path_.resize(open_.empty() ? 0 : open_.back().size);
}

// The entry is a child of the longest open prefix.
void UsageTree::complete(std::string_view name, bool is_key, const UsageSums& sums) {
  (open_.empty() ? total_ : open_.back().sums).add(sums);
  if (open_.size() == query_.depth || name.size() > UsageQuery::kMaxNameBytes) return;
  rank(&largest_, sums.bytes(), name, is_key, sums);
  rank(&most_written_, sums.writes, name, is_key, sums);
}

void UsageTree::rank(Ranking* ranking, uint64_t weight, std::string_view name, bool is_key,
                     const UsageSums& sums) const {
  const auto outranks = [](const Ranked& a, const Ranked& b) {
    return a.weight != b.weight ? a.weight > b.weight : a.depth < b.depth;
  };
  if (weight == 0) return;
  Ranked candidate{weight, open_.size(), {{}, is_key, sums}};
  if (ranking->size() == query_.limit) {
    if (!outranks(candidate, ranking->front())) return;
    std::pop_heap(ranking->begin(), ranking->end(), outranks);
    ranking->pop_back();
  }
  candidate.entry.name = name;
  ranking->push_back(std::move(candidate));
  std::push_heap(ranking->begin(), ranking->end(), outranks);
}

Usage UsageTree::finish() && {
  while (!open_.empty()) close_prefix();
  Usage usage;
  usage.total = total_;
  std::vector<Usage::Entry>& entries = usage.entries;
  entries.reserve(largest_.size() + most_written_.size());
  for (Ranking* ranking : {&largest_, &most_written_}) {
    for (Ranked& ranked : *ranking) entries.push_back(std::move(ranked.entry));
  }
  const auto id = [](const Usage::Entry& entry) { return std::tie(entry.name, entry.is_key); };
  std::sort(entries.begin(), entries.end(), [&](const auto& a, const auto& b) { return id(a) < id(b); });
  const auto is_same = [&](const auto& a, const auto& b) { return id(a) == id(b); };
  entries.erase(std::unique(entries.begin(), entries.end(), is_same), entries.end());
  return usage;
}

}  // namespace quorate::mvcc
