// What an admitted write may add to prefixes with quotas, until it is applied or has failed. [loop]
#pragma once

#include <cstdint>
#include <memory>

namespace quorate::server {

struct QuotaDemand {
  uint64_t bytes = 0, keys = 0;
};

class QuotaHold {
 public:
  QuotaHold() = default;
  ~QuotaHold() { release(); }
  QuotaHold(const QuotaHold&) = delete;
  QuotaHold& operator=(const QuotaHold&) = delete;

  // `in_flight` is the sum for one prefix.
  void add(const std::shared_ptr<QuotaDemand>& in_flight, QuotaDemand demand) {
    if (!in_flight_) in_flight_ = in_flight;
    if (in_flight_ != in_flight) {
      if (!next_) next_ = std::make_unique<QuotaHold>();
      return next_->add(in_flight, demand);
    }
    own_ = {own_.bytes + demand.bytes, own_.keys + demand.keys};
    *in_flight = {in_flight->bytes + demand.bytes, in_flight->keys + demand.keys};
  }
  void release() {
    if (!in_flight_) return;
    *in_flight_ = {in_flight_->bytes - own_.bytes, in_flight_->keys - own_.keys};
    own_ = {};
    in_flight_.reset();
    next_.reset();
  }

 private:
  std::shared_ptr<QuotaDemand> in_flight_;
  QuotaDemand own_;
  std::unique_ptr<QuotaHold> next_;  // for another prefix
};

}  // namespace quorate::server
