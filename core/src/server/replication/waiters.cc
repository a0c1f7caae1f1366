#include "server/replication/waiters.h"

#include <utility>

#include "quorate/plugin/prefetch.h"

namespace quorate::server {

void Waiters::proposed(Index index, Term term, Pending pending) {
  own_.push_back({index, term, std::move(pending)});
}

Waiters::Marked Waiters::handed_over(Term term, Pending pending) {
  const uint64_t request = next_++;
  if (term != first_term_) {
    first_term_ = term;
    first_of_term_ = request;
  }
  Marked marked{request, with_origin(pending.entry, {self_, request})};
  handed_.emplace(request, Handed{term, std::move(pending)});
  return marked;
}

std::optional<Pending> Waiters::take_back(uint64_t request) {
  auto at = handed_.find(request);
  if (at == handed_.end() || at->second.again) return std::nullopt;
  Pending pending = std::move(at->second.pending);
  handed_.erase(at);
  return pending;
}

bool Waiters::maybe_taken(uint64_t request) const {
  auto at = handed_.find(request);
  return at != handed_.end() && at->second.again;
}

std::optional<Waiters::Marked> Waiters::again(uint64_t request) {
  auto at = handed_.find(request);
  if (at == handed_.end()) return std::nullopt;
  at->second.again = true;
  return Marked{request, with_origin(at->second.pending.entry, {self_, request})};
}

std::optional<Waiter> Waiters::take(const raft::Entry& entry) {
  if (!own_.empty() && own_.front().index == entry.index && own_.front().term == entry.term) {
    Waiter waiter = std::move(own_.front().pending.waiter);
    own_.pop_front();
    prefetch_next();
    return waiter;
  }
  if (handed_.empty() && overdue_.empty()) return std::nullopt;
  const Origin origin = origin_of(entry.data);
  if (origin.member != self_) return std::nullopt;
  auto found = handed_.extract(origin.request);
  if (found.empty()) found = overdue_.extract(origin.request);
  if (found.empty()) return std::nullopt;
  return std::move(found.mapped().pending.waiter);
}

void Waiters::prefetch_next() const {
  constexpr size_t kFront = 256;  // bytes of an object
  if (own_.size() > 2) plugin::prefetch(&own_[2], sizeof(Own));
  if (own_.empty()) return;
  for (const void* object : own_.front().pending.uses) {
    if (object != nullptr) plugin::prefetch(object, kFront);
  }
}

std::vector<Pending> Waiters::lost(Term applied) {
  std::vector<Pending> gone;
  const auto is_lost = [&](Term term) { return term < applied; };
  while (!own_.empty() && is_lost(own_.front().term)) {
    gone.push_back(std::move(own_.front().pending));
    own_.pop_front();
  }
  while (!overdue_.empty() && overdue_.begin()->second.term < applied)
    gone.push_back(std::move(overdue_.extract(overdue_.begin()).mapped().pending));
  for (auto at = handed_.begin(); at != handed_.end();) {
    if (at->second.term >= applied) {
      ++at;
      continue;
    }
    gone.push_back(std::move(at->second.pending));
    at = handed_.erase(at);
  }
  return gone;
}

std::vector<Pending> Waiters::expired(uint64_t now_ns) {
  std::vector<Pending> gone;
  // Numbers ascend, and so does the time at which they came; one that was proposed again may be older.
  for (auto at = handed_.begin(); at != handed_.end() && at->second.pending.expires_ns <= now_ns;) {
    if (at->second.pending.awaits_late_outcome) {
      overdue_.insert(handed_.extract(at++));
      continue;
    }
    gone.push_back(std::move(at->second.pending));
    at = handed_.erase(at);
  }
  constexpr uint64_t kMaxOverdueNs = 600'000'000'000, kMaxOverdueBytes = 16u << 20, kCallBytes = 2048;
  uint64_t bytes = 0;
  for (auto at = overdue_.begin(); at != overdue_.end();) {
    Pending& pending = at->second.pending;
    bytes += kCallBytes + 2 * pending.entry.size();
    if (bytes <= kMaxOverdueBytes && now_ns < pending.expires_ns + kMaxOverdueNs) {
      ++at;
      continue;
    }
    gone.push_back(std::move(pending));
    at = overdue_.erase(at);
  }
  return gone;
}

std::vector<Pending> Waiters::all() {
  std::vector<Pending> everyone = lost(Term(UINT64_MAX));
  return everyone;
}

}  // namespace quorate::server
