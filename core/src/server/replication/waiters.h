// Who waits for which entry of the log, from the proposal to its apply.
//
// An entry's outcome is known when it is applied. Until then its request is in one of two books: by index and
// term where this member proposed it, by a number of its own where the leader was asked to. When an entry of
// a newer term is applied, everything of older terms that has not been applied by then never will be: what a
// newer leader's log did not have when it was elected is gone for good (Raft thesis 3.6). Such a request has
// had no effect and may be proposed again, unless it was meant for that one leadership only.
//
// [loop]
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <vector>

#include "quorate/base/function.h"
#include "raft/types.h"
#include "server/state/entry.h"

namespace quorate::server {

struct Outcome;
using Waiter = UniqueFunction<void(Outcome&)>;

// Where the objects begin that a waiter is going to use, or null. They leave the processor's cache while the
// disks write, and each would be found only by way of the one before. Hints: they need not exist any more.
using Uses = std::array<const void*, 4>;

// A request on its way into the log.
struct Pending {
  plugin::Buffer entry;  // without origin
  Waiter waiter;
  uint64_t expires_ns = 0;  // from then on it is not proposed (again); on the loop's clock
  Term only_in;             // not 0: for this leadership only
  Uses uses{};
  // If it expires after it was forwarded, its waiter is kept for some minutes, since it may still be applied.
  bool awaits_late_outcome = false;
};

class Waiters {
 public:
  // `self`: this member; `first`: the number of its first request, never used in an earlier life.
  Waiters(uint64_t self, uint64_t first) : self_(self), next_(first) {}

  // This member proposed it; it stands at `index` for as long as the log keeps `term` there.
  void proposed(Index index, Term term, Pending pending);

  // To be handed to the leader of `term`: the entry that names this member and the request's number.
  struct Marked {
    uint64_t request = 0;
    plugin::Buffer entry;
  };
  Marked handed_over(Term term, Pending pending);
  // The leader did not take it, surely: the request comes back. Nothing if it is over already, or if it was
  // handed over before: no later answer tells what became of that.
  std::optional<Pending> take_back(uint64_t request);
  // Whether somebody still waits, and what to hand over again (the same entry, under the same number).
  std::optional<Marked> again(uint64_t request);
  // It was handed over more than once, and nobody knows yet what became of it.
  bool maybe_taken(uint64_t request) const;
  // The first request that was handed to the leader of `term`; next_request() if there was none.
  uint64_t first_of(Term term) const { return term == first_term_ ? first_of_term_ : next_; }

  // The entry is being applied: who waits for it.
  std::optional<Waiter> take(const raft::Entry& entry);
  // An entry of `applied` is about to be applied: what that proves to be lost, in the order it was proposed.
  std::vector<Pending> lost(Term applied);
  // Requests that were handed over, and whose time is up without an outcome.
  std::vector<Pending> expired(uint64_t now_ns);
  // Everyone, e.g. because the node stops or a snapshot hides what became of them.
  std::vector<Pending> all();
  size_t size() const { return own_.size() + handed_.size(); }
  bool has_overdue() const { return !overdue_.empty(); }

 private:
  struct Own {
    Index index;
    Term term;
    Pending pending;
  };
  struct Handed {
    Term term;
    Pending pending;
    bool again = false;
  };
  void prefetch_next() const;

  const uint64_t self_;
  uint64_t next_;
  Term first_term_;
  uint64_t first_of_term_ = 0;
  std::deque<Own> own_;  // ascending by term, then index
  std::map<uint64_t, Handed> handed_;
  std::map<uint64_t, Handed> overdue_;  // expired, and awaiting a late outcome; not forwarded again
};

}  // namespace quorate::server
