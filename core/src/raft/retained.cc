// Sending entries that have left memory. The caller reads them from its disk; the core still knows their
// terms, and an index and a term identify an entry (thesis 3.5), so it never sends one that was overwritten.
#include "raft/raft.h"

namespace quorate::raft {

void RaftCore::retain_log(MemberId member, std::optional<Index> after) {
  auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) return;
  if (auto at = leader->members.find(member); at != leader->members.end()) at->second.retained_after = after;
}

// The term at `index`, if the entries behind it can be read for this member.
std::optional<Term> RaftCore::retained_term(const Progress& p, Index index) const {
  if (!p.retained_after || index < *p.retained_after) return std::nullopt;
  const std::optional<RaftLog::Position> run = log_.compacted_run(index);
  return run ? std::optional<Term>(run->term) : std::nullopt;
}

void RaftCore::want_entries(MemberId to, Progress& p) {
  const std::optional<RaftLog::Position> run = log_.compacted_run(p.next);
  if (!run || std::exchange(p.reading, true)) return;
  pending_.entries_wanted.push_back({to, p.next, run->index, run->term});
}

bool RaftCore::are_compacted_entries(Index first, const std::vector<Entry>& entries) const {
  Index index = first;
  for (const Entry& entry : entries) {
    const std::optional<RaftLog::Position> run = log_.compacted_run(index);
    if (entry.index != index || !run || run->term != entry.term) return false;
    ++index;
  }
  return !entries.empty();
}

bool RaftCore::on_entries_read(const EntriesWanted& wanted, std::vector<Entry> entries) {
  const bool valid = are_compacted_entries(wanted.first, entries);
  auto* leader = std::get_if<Leader>(&role_);
  if (leader == nullptr) return valid;
  const auto at = leader->members.find(wanted.member);
  if (at == leader->members.end()) return valid;
  Progress& p = at->second;
  dirty_ = true;
  p.reading = false;
  if (!valid) p.retained_after.reset();
  const std::optional<Term> prev_term = retained_term(p, wanted.first - 1);
  // The member may have been probed or sent a snapshot during the read.
  if (!prev_term || p.state != ProgressState::kReplicate || p.next != wanted.first) return valid;
  Term term = *prev_term;
  for (auto entry = entries.begin(); entry != entries.end();) {
    AppendEntries m{term_, p.next - 1, term, commit_, {}};
    uint64_t bytes = 0;
    do {
      bytes += entry->bytes();
      term = entry->term;
      m.entries.push_back(std::move(*entry++));
    } while (entry != entries.end() && bytes + entry->bytes() <= options_.max_append_bytes);
    send_entries(wanted.member, p, std::move(m));
  }
  return true;
}

}  // namespace quorate::raft
