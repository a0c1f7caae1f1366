// The oracle: what etcd promises, checked over the history of a run. It knows nothing of faults.
//
//   - Strict serializability. Revisions order the writes, so there is nothing to search: each revision's
//   changes
//     must be what one request (or a lease's end) does to the state before it, each answer what its request
//     answers on its state, and that order must fit the order of calls and answers that clients saw.
//   - Durability: a write that was acknowledged has its revision.
//   - Watches: ordered, unique, reliable, atomic, resumable.
//   - Leases: never early, never renewed after their end.
#pragma once

#include <string>

#include "history.h"

namespace quorate::sim {

struct CheckOptions {
  // How much faster than true time a member's clock ever ran: a lease may end so much earlier.
  double fastest_clock = 1.0;
  // At the end of the history every lease has ended, and with it what was attached to it.
  bool leases_over = false;
};

// The first violation found, for people; empty: none.
std::string check(const History& history, const CheckOptions& options);

}  // namespace quorate::sim
