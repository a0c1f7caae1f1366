// The connections that other members have offered, so that this member can call them although it cannot dial
// them. See quorate/dialer.h.
//
// The table has at most one connection for each member, and at most kMaxOffers in all, since anybody who
// reaches the peer port can claim any id. It does not own them: a connection removes itself when its state
// changes.
//
// [loop] Internal to net.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <utility>

#include "base/assert.h"

namespace quorate::host {

template <typename Connection>
class OfferTable {
 public:
  static constexpr size_t kMaxOffers = 64;

  // Returns the connection that the caller must close: the member's earlier offer, `connection` itself if the
  // table is full, or null.
  [[nodiscard]] Connection* add(uint64_t member, Connection* connection) {
    QUORATE_ASSERT(connection != nullptr && by_member_.size() <= kMaxOffers,
                   "the table of offers is bounded");
    if (by_member_.size() == kMaxOffers && !by_member_.contains(member)) return connection;
    return std::exchange(by_member_[member], connection);
  }

  // Returns null if the member has offered none.
  Connection* find(uint64_t member) const {
    const auto found = by_member_.find(member);
    return found == by_member_.end() ? nullptr : found->second;
  }

  // Does nothing if the connection is not in the table.
  void remove(const Connection* connection) {
    std::erase_if(by_member_, [connection](const auto& offer) { return offer.second == connection; });
  }

 private:
  std::map<uint64_t, Connection*> by_member_;
};

}  // namespace quorate::host
