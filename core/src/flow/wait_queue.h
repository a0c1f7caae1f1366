// First-in, first-out waiting for a resource. Whoever frees the resource wakes its queue; nobody polls.
//
// [loop]
#pragma once

#include <boost/intrusive/list.hpp>
#include <optional>

#include "flow/reservation.h"
#include "quorate/runtime.h"

namespace quorate::flow {

struct Demand {
  uint64_t bytes = 0;     // to reserve
  uint64_t headroom = 0;  // so much must be available, if that is more
  uint64_t required() const { return bytes > headroom ? bytes : headroom; }
};

enum class Place : uint8_t { kBack, kFront };

// For a response that must wait again. It keeps its place if it could not use its grant, for example because
// it has grown. The grant ends here.
inline Place give_up(Grant& grant) {
  return std::exchange(grant, Grant()).is_unused() ? Place::kFront : Place::kBack;
}

using AutoUnlinkHook =
    boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>>;

// Destroying it cancels the wait. If its resource goes first, only the deadline ends the wait.
class Waiter : public AutoUnlinkHook {
 public:
  // Runs once, in a task of its own, and may destroy the waiter. Empty: the deadline has passed, or the
  // demand can never be met.
  using Done = UniqueFunction<void(std::optional<Reservation>)>;

  // The executor is borrowed. `deadline_ns` is on its monotonic clock; 0: none.
  Waiter(Executor& executor, Demand demand, uint64_t deadline_ns, Done done);
  ~Waiter();
  Waiter(const Waiter&) = delete;
  Waiter& operator=(const Waiter&) = delete;

  const Demand& demand() const { return demand_; }

  // For its queue.
  void set_resource(Resource* resource) { resource_ = resource; }
  void finish(std::optional<Reservation> result);

 private:
  void leave();

  Executor& executor_;
  const Demand demand_;
  Done done_;
  Resource* resource_ = nullptr;  // valid while it is linked
  TimerId timer_ = 0;
};

// A member of the resource that is waited for.
class WaitQueue {
 public:
  void push(Resource* resource, Waiter& waiter, Place place);
  bool empty() const { return waiters_.empty(); }
  // REQUIRES: !empty().
  Waiter& front() { return waiters_.front(); }
  const Waiter& front() const { return waiters_.front(); }

 private:
  boost::intrusive::list<Waiter, boost::intrusive::constant_time_size<false>> waiters_;
};

// A resource with one queue. Waiters proceed in a later iteration of the loop, a bounded number in each,
// because memory is often freed inside a transport's callback.
class QueuedResource : public Resource {
 public:
  // The executor is borrowed, and is used only while somebody waits.
  explicit QueuedResource(Executor& executor) : executor_(executor) {}

  // The front waiter may be able to proceed.
  void wake() {
    if (!queue_.empty() && !is_posted_) post();
  }
  void on_waiter_left() override { wake(); }

 protected:
  WaitQueue& queue() { return queue_; }
  bool has_waiters() const { return !queue_.empty(); }
  // False: the front waiter must go on waiting.
  virtual bool serve_front() = 0;

 private:
  void post();

  Executor& executor_;
  WaitQueue queue_;
  bool is_posted_ = false;
};

}  // namespace quorate::flow
