// YCSB's core workloads. docs/develop/benchmark.md lists what differs from them.
#pragma once

#include "flags.h"

namespace quorate::bench {

// FNV-1a of the number's eight bytes, as a signed number without its sign.
uint64_t ycsb_hash(uint64_t number);

// Chooses among the records that are numbered from 0 in the order of their inserts.
class RecordChooser {
 public:
  // `is_latest`: the newest are the most popular. Otherwise the ranks of 10^10 items are hashed onto `slots`.
  RecordChooser(bool is_latest, uint64_t slots) : is_latest_(is_latest), slots_(slots) {}
  // `present` is at least 1, and never falls.
  uint64_t next(Random& random, uint64_t present);

 private:
  uint64_t zipfian_rank(Random& random, uint64_t items);

  const bool is_latest_;
  const uint64_t slots_;
  uint64_t items_ = 0;
  double zeta_ = 0, eta_ = 0;
};

std::unique_ptr<Workload> make_ycsb(const Arguments& arguments);

}  // namespace quorate::bench
