// How much is read from clients in one turn of the loop. A turn carries out whatever it has read, and nobody
// else is served meanwhile: where a thousand clients have sent a thousand requests each, a turn that took all
// of them would last for many seconds. So turns are held to some tens of milliseconds, by measuring them, and
// in each of them every client that has something to say is heard. What is read may also be kept: a transport
// that has too much of it learns so between two turns.
//
// [loop]
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace quorate::host {

class ReadPace {
 public:
  static constexpr uint64_t kMostShare = 256u << 10;
  static constexpr uint64_t kLeastShare = 2u << 10;

  // The turn that began at `began_ns`; may be called often in it. `crowded`: bytes were left to be read when
  // it began, so that the turn before was as long as what it read.
  void turn(uint64_t began_ns, bool crowded) {
    if (began_ns == began_ns_) return;
    const uint64_t lasted = began_ns - began_ns_;
    if (crowded && lasted > kLong) budget_ = std::max(kLeastBudget, budget_ / 2);
    if (crowded && lasted < kShort) budget_ = std::min(kMostBudget, budget_ * 2);
    began_ns_ = began_ns;
    read_ = 0;
  }
  // Bytes that a connection may read now, of which `waiting` others have more.
  uint64_t share(size_t waiting) const {
    const uint64_t left = budget_ - std::min(read_, budget_);
    return std::clamp(left / (waiting + 1), kLeastShare, kMostShare);
  }
  void took(uint64_t bytes) { read_ += bytes; }
  bool is_over() const { return read_ >= budget_; }

 private:
  static constexpr uint64_t kShort = 10'000'000, kLong = 40'000'000;  // ns
  static constexpr uint64_t kLeastBudget = 128u << 10, kMostBudget = 4u << 20;

  uint64_t budget_ = 1u << 20;
  uint64_t read_ = 0;
  uint64_t began_ns_ = 0;
};

}  // namespace quorate::host
