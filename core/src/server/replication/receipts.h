// Which requests of other members this leader has proposed, so that one that is handed over twice is proposed
// once: who hands over does not know, after a connection broke, whether the leader got it.
//
// Members number their requests in ascending order, without gaps, and tell with each batch which number was
// the first that they gave to the leader of this term. So a number and the gaps below it say everything.
//
// [loop] One object for one leadership: a leader of a newer term starts with an empty book, and requests for
// another term are refused before they get here.
#pragma once

#include <cstdint>
#include <map>
#include <set>

namespace quorate::server {

class Receipts {
 public:
  enum class Verdict : uint32_t { kNew, kKnown, kNonsense };
  static constexpr size_t kMaxMissing = 1u << 16;  // of one member

  // `first`: the member's first number of this term. kNew: to be proposed, and known from now on.
  Verdict add(uint64_t member, uint64_t first, uint64_t request) {
    auto [at, fresh] = members_.try_emplace(member);
    Book& book = at->second;
    if (fresh || book.first != first) {
      // A member that was started anew counts from another number; its earlier life's connections are gone.
      book = Book{first, first, {}};
    }
    if (request < first) return Verdict::kNonsense;
    if (request < book.next) return book.missing.erase(request) != 0 ? Verdict::kNew : Verdict::kKnown;
    if (request - book.next + book.missing.size() > kMaxMissing) return Verdict::kNonsense;
    for (; book.next < request; ++book.next) book.missing.insert(book.next);
    ++book.next;
    return Verdict::kNew;
  }
  void clear() { members_.clear(); }

 private:
  struct Book {
    uint64_t first = 0;
    uint64_t next = 0;           // every number below it came, or is missing
    std::set<uint64_t> missing;  // of [first, next)
  };
  std::map<uint64_t, Book> members_;
};

}  // namespace quorate::server
