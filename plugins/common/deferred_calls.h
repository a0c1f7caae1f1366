// The calls that have something to report to core at the next flush. A session must not call core from within
// a method that core has called, so it defers such calls here.
//
// A call is in the list at most once. While the list runs, core may end any call, and so remove it, or defer
// a call again, which then waits for the next run.
//
// [loop] Calls are borrowed until they are removed. `Call` has a DeferredSlot `deferred_slot`.
#pragma once

#include <algorithm>
#include <vector>

#include "common/assertion.h"

namespace quorate::transport {

class DeferredSlot {
  template <typename Call>
  friend class DeferredCalls;
  bool is_listed_ = false;
};

template <typename Call>
class DeferredCalls {
 public:
  void add(Call& call) {
    if (call.deferred_slot.is_listed_) return;
    call.deferred_slot.is_listed_ = true;
    waiting_.push_back(&call);
  }

  // Does nothing if the call is not in the list.
  void remove(Call& call) {
    if (!call.deferred_slot.is_listed_) return;
    call.deferred_slot.is_listed_ = false;
    for (std::vector<Call*>* calls : {&waiting_, &running_})
      std::replace(calls->begin(), calls->end(), &call, static_cast<Call*>(nullptr));
  }

  // Takes each call out of the list and passes it to `visit`, oldest first. REQUIRES: `visit` does not call
  // this.
  template <typename Visit>
  void run(const Visit& visit) {
    if (waiting_.empty()) return;
    running_.swap(waiting_);
    for (Call* const call : running_) {
      if (call == nullptr) continue;
      QUORATE_TRANSPORT_ASSERT(call->deferred_slot.is_listed_,
                               "a call is visited once for each time that it is added");
      call->deferred_slot.is_listed_ = false;
      visit(call);
    }
    running_.clear();
  }

 private:
  // A removed call leaves a null behind, so that a run can go on.
  std::vector<Call*> waiting_;
  std::vector<Call*> running_;
};

}  // namespace quorate::transport
