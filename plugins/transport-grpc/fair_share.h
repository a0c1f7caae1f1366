// How much a client may have of what the server holds because answers are not read: as much as is left of
// what all clients may have together, a little in any case, and never more than `Most`. So one client alone
// may have much, and of a crowd each has little. (Choudhury and Hahne, "Dynamic Queue Length Thresholds for
// Shared-Memory Packet Switches", 1998.)
//
// [loop]
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

#include "quorate/plugin/transport_intake.h"

namespace quorate::grpc {

using Total = std::atomic<uint64_t>;  // the instances of all I/O threads share it

template <uint64_t All, uint64_t Least, uint64_t Most = All>
class FairShare {
 public:
  static constexpr uint64_t kAll = All;
  static constexpr uint64_t kLeast = Least;

  // `all`: what the clients of one transport have together.
  explicit FairShare(std::shared_ptr<Total> all) : all_(std::move(all)) {}
  ~FairShare() { set(0); }
  FairShare(const FairShare&) = delete;
  FairShare& operator=(const FairShare&) = delete;

  bool has_room() const {
    return own_ < std::clamp(kAll - std::min(kAll, all_->load(std::memory_order_relaxed)), kLeast, Most);
  }
  // Whether one more may be had; it counts from then on.
  bool take() {
    if (!has_room()) return false;
    set(own_ + 1);
    return true;
  }
  void set(uint64_t own) {
    if (own != own_) all_->fetch_add(own - own_, std::memory_order_relaxed);
    own_ = own;
  }

 private:
  std::shared_ptr<Total> all_;
  uint64_t own_ = 0;
};

// Bytes of calls that wait to begin.
using WaitingShare = FairShare<4u << 20, 2u << 10>;

// What the clients of one transport have together.
struct Unread {
  std::shared_ptr<Total> calls = std::make_shared<Total>(0);
  std::shared_ptr<Total> silent = std::make_shared<Total>(0);
  std::shared_ptr<Total> waiting = std::make_shared<Total>(0);
  std::shared_ptr<plugin::Intake> intake = std::make_shared<plugin::Intake>();

  Unread for_another_thread() const { return {calls, silent, waiting, intake->for_another_thread()}; }
};

// Calls that have begun: those that are worked on, or whose answers are not read; and those that have asked
// for nothing yet, of which a client that means it has none for long.
class CallShare {
 public:
  // Tables of nghttp2 keep the size that they had once: a burst of a thousand calls would cost each
  // connection 40 KB from then on.
  using Asked = FairShare<1024, 2, 256>;
  using Silent = FairShare<12'288, 8>;

  explicit CallShare(const Unread& all) : asked_(all.calls), silent_(all.silent) {}
  bool has_room() const { return asked_.has_room() && silent_.has_room(); }
  // Whether it is silent shows when its client has been heard: set() says so.
  bool take() { return silent_.has_room() && asked_.take(); }
  void set(uint64_t asked, uint64_t silent) {
    asked_.set(asked);
    silent_.set(silent);
  }

 private:
  Asked asked_;
  Silent silent_;
};

}  // namespace quorate::grpc
