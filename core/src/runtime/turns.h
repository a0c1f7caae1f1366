// Who may have something large in memory: one at a time, or a few that are smaller, in the order of asking.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <utility>

#include "quorate/runtime.h"

namespace quorate {

// [loop]. May outlive its owner, as whoever has a turn may.
class Turns {
 public:
  explicit Turns(Executor* executor, uint32_t seats = 1) : executor_(executor), all_(seats), free_(seats) {}
  // Runs `ready` in a later turn of the loop, when so many seats are free: they are the caller's from then
  // on.
  void take(Task ready, uint32_t seats = 1) {
    waiting_.push_back({std::move(ready), seats});
    next();
  }
  // At once, if nobody waits and they are free.
  bool take_now(uint32_t seats = 1) {
    if (!waiting_.empty() || free_ < seats) return false;
    free_ -= seats;
    return true;
  }
  void give_back(uint32_t seats = 1) {
    free_ += seats;
    next();
  }
  uint32_t all() const { return all_; }
  bool wanted() const { return !waiting_.empty(); }
  size_t waiters() const { return waiting_.size(); }
  bool is_idle() const { return free_ == all_ && waiting_.empty(); }
  void forget() { waiting_.clear(); }  // those who wait

 private:
  struct Waiting {
    Task ready;
    uint32_t seats;
  };
  void next() {
    while (!waiting_.empty() && waiting_.front().seats <= free_) {
      free_ -= waiting_.front().seats;
      executor_->post(std::move(waiting_.front().ready));
      waiting_.pop_front();
    }
  }
  Executor* executor_;
  std::deque<Waiting> waiting_;
  const uint32_t all_;
  uint32_t free_;
};

// A seat, or several, until this goes.
class Seat {
 public:
  Seat() = default;
  // REQUIRES: they were taken.
  explicit Seat(std::shared_ptr<Turns> turns, uint32_t seats = 1) : turns_(std::move(turns)), seats_(seats) {}
  Seat(Seat&&) noexcept = default;
  Seat& operator=(Seat&& o) noexcept {
    std::swap(turns_, o.turns_);
    std::swap(seats_, o.seats_);
    return *this;
  }
  ~Seat() {
    if (turns_ != nullptr) turns_->give_back(seats_);
  }
  bool held() const { return turns_ != nullptr; }

 private:
  std::shared_ptr<Turns> turns_;
  uint32_t seats_ = 0;
};

}  // namespace quorate
