// What an admitted write may add to prefixes with quotas, until it is applied or has failed. [loop]
#pragma once

#include <cstdint>
#include <memory>

#include "flow/retry_queue.h"

namespace quorate::server {

struct QuotaDemand {
  uint64_t bytes = 0, keys = 0;
};

// Of one prefix.
struct WritesInFlight {
  explicit WritesInFlight(Executor& executor) : waiters(plugin::make<flow::RetryQueue>(executor)) {}
  QuotaDemand sum;
  const plugin::Ref<flow::RetryQueue> waiters;  // writes that may not fit beside them
};

class QuotaHold {
 public:
  QuotaHold() = default;
  ~QuotaHold() { release(); }
  QuotaHold(const QuotaHold&) = delete;
  QuotaHold& operator=(const QuotaHold&) = delete;

  void add(const std::shared_ptr<WritesInFlight>& in_flight, QuotaDemand demand) {
    if (!in_flight_) in_flight_ = in_flight;
    if (in_flight_ != in_flight) {
      if (!next_) next_ = std::make_unique<QuotaHold>();
      return next_->add(in_flight, demand);
    }
    own_ = {own_.bytes + demand.bytes, own_.keys + demand.keys};
    in_flight->sum = {in_flight->sum.bytes + demand.bytes, in_flight->sum.keys + demand.keys};
  }
  void release() {
    if (!in_flight_) return;
    QuotaDemand& sum = in_flight_->sum;
    QUORATE_ASSERT(own_.bytes <= sum.bytes && own_.keys <= sum.keys, "the sum includes each hold");
    sum = {sum.bytes - own_.bytes, sum.keys - own_.keys};
    in_flight_->waiters->wake();
    own_ = {};
    in_flight_.reset();
    next_.reset();
  }

 private:
  std::shared_ptr<WritesInFlight> in_flight_;
  QuotaDemand own_;
  std::unique_ptr<QuotaHold> next_;  // for another prefix
};

}  // namespace quorate::server
