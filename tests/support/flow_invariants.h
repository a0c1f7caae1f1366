// What holds for a BufferPool between any two tasks of its loop.
#pragma once

#include <string>

#include "flow/buffer_pool.h"

namespace quorate::test {

// Empty: none is broken.
inline std::string broken_invariant(const flow::BufferPool& pool) {
  flow::Totals sum;
  for (const flow::Account& account : pool.accounts()) {
    const flow::Usage& usage = account.usage();
    sum = {sum.charged + usage.charged, sum.unread + flow::rules::unread(account.terms(), usage),
           sum.granted + usage.granted, sum.planned + usage.planned};
    if (pool.is_idle() && account.could_serve()) return "a waiter could proceed, and nobody wakes it";
  }
  return sum == pool.totals() ? "" : "the totals are not the sums of the accounts";
}

}  // namespace quorate::test
