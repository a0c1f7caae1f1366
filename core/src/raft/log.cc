#include "raft/log.h"

#include "base/assert.h"

namespace quorate::raft {

RaftLog::RaftLog(Position base, std::vector<Entry> entries) : base_(base), compacted_{base} {
  for (Entry& entry : entries) append(std::move(entry));
}

std::optional<Term> RaftLog::term_at(Index index) const {
  if (index == base_.index) return base_.term;
  if (index < base_.index || index > last().index) return std::nullopt;
  return entries_[offset(index)].term;
}

std::optional<RaftLog::Position> RaftLog::compacted_run(Index index) const {
  if (index > base_.index) return std::nullopt;
  Index last = base_.index;
  for (auto run = compacted_.rbegin(); run != compacted_.rend(); ++run) {
    if (run->index <= index) return Position{last, run->term};
    last = run->index - 1;
  }
  return std::nullopt;
}

const Entry& RaftLog::at(Index index) const {
  QUORATE_ASSERT(index > base_.index && index <= last().index, "the entry is not in the log");
  return entries_[offset(index)];
}

void RaftLog::append(Entry entry) {
  QUORATE_ASSERT(entry.index == last().index + 1, "the log has no holes");
  QUORATE_ASSERT(entry.term >= last().term, "terms in the log never fall");
  bytes_ += entry.bytes();
  entries_.push_back(std::move(entry));
}

void RaftLog::truncate(Index from) {
  QUORATE_ASSERT(from > base_.index, "the base cannot be truncated");
  while (!entries_.empty() && entries_.back().index >= from) {
    bytes_ -= entries_.back().bytes();
    entries_.pop_back();
  }
}

void RaftLog::compact(Index to) {
  std::optional<Term> term = term_at(to);
  QUORATE_ASSERT(term.has_value(), "compaction stays inside the log");
  while (!entries_.empty() && entries_.front().index <= to) {
    const Entry& entry = entries_.front();
    if (entry.term != compacted_.back().term) {
      if (compacted_.size() == kMaxCompactedTerms) compacted_.erase(compacted_.begin());
      compacted_.push_back({entry.index, entry.term});
    }
    bytes_ -= entry.bytes();
    entries_.pop_front();
  }
  base_ = {to, *term};
}

void RaftLog::reset(Position base) {
  entries_.clear();
  bytes_ = 0;
  base_ = base;
  compacted_ = {base};
}

std::vector<Entry> RaftLog::slice(Index from, Index to, uint64_t max_bytes) const {
  QUORATE_ASSERT(from > base_.index && from <= to && to <= last().index, "the slice is not in the log");
  const auto first = entries_.begin() + static_cast<ptrdiff_t>(offset(from));
  const auto most = entries_.begin() + static_cast<ptrdiff_t>(offset(to) + 1);
  auto end = first + 1;
  for (uint64_t bytes = first->bytes(); end != most && bytes + end->bytes() <= max_bytes; ++end)
    bytes += end->bytes();
  return {first, end};
}

RaftLog::Position RaftLog::last_not_above(Index from, Term term) const {
  for (Index i = std::min(from, last().index); i > base_.index; i = i - 1)
    if (entries_[offset(i)].term <= term) return {i, entries_[offset(i)].term};
  return base_;
}

}  // namespace quorate::raft
