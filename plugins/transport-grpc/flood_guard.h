// Recognizes a peer that makes the session work without getting anything done, as HTTP/2's flood attacks do.
//
// It has two token buckets. Noise is a frame that gets no work done; the session decides which those are. A
// reset counts if it discards a call that has only just begun, which is the "rapid reset" attack. Both
// buckets refill with time, and useful work earns tokens back, so a busy client that is being served never
// runs out.
//
// [loop] It only decides. The session responds to a verdict with GOAWAY.
#pragma once

#include <cstdint>

#include "common/assertion.h"
#include "options.h"
#include "quorate/plugin/transport_support.h"

namespace quorate::grpc {

class FloodGuard {
 public:
  // The reason to cut the peer off, or null.
  using Verdict = const char*;

  explicit FloodGuard(const Options& options)
      : resets_(options.reset_burst, options.reset_rate), noise_(options.noise_burst, options.noise_rate) {}

  // ---- What costs tokens
  [[nodiscard]] Verdict on_noise(uint64_t cost, uint64_t now_ns) {
    return noise_.take(cost, now_ns) ? nullptr : "too_many_useless_frames";
  }
  // A reset that counts in any case, such as one that the peer has provoked.
  [[nodiscard]] Verdict on_reset(uint64_t now_ns) {
    return resets_.take(1, now_ns) ? nullptr : "too_many_resets";
  }
  // The peer has reset an open call, which began at `began_ns`.
  [[nodiscard]] Verdict on_reset_of_open_call(bool has_response, uint64_t began_ns, uint64_t now_ns) {
    return has_response || now_ns - began_ns >= kLongLivedNs ? nullptr : on_reset(now_ns);
  }
  // The peer has reset a call that has ended here. Each completed call allows one of those: a cancellation
  // may cross the response on the wire, and grpc-js 1.9 resets every stream after its response. The frame
  // arrived at `came_ns`.
  [[nodiscard]] Verdict on_reset_of_ended_call(uint64_t came_ns, uint64_t now_ns) {
    QUORATE_TRANSPORT_ASSERT(free_resets_ <= kMaxFreeResets, "free resets are bounded");
    if (free_resets_ == 0) return on_reset_of_open_call(false, came_ns, now_ns);
    --free_resets_;
    return nullptr;
  }

  // ---- What earns them
  void on_progress(uint64_t tokens) { noise_.give(tokens); }
  // A client may cancel as many calls as it completes.
  void on_call_completed() {
    if (free_resets_ < kMaxFreeResets) ++free_resets_;
    resets_.give(1);
  }

 private:
  // A peer that resets a call of this age does not just make and cancel calls.
  static constexpr uint64_t kLongLivedNs = 1'000'000'000;
  static constexpr uint32_t kMaxFreeResets = 200'000;  // above the calls that a connection can have open

  plugin::TokenBucket resets_;
  plugin::TokenBucket noise_;
  uint32_t free_resets_ = 0;
};

}  // namespace quorate::grpc
