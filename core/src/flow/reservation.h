// Bytes of an account or a budget that are given back when their holder goes.
//
// [loop] A reservation may outlive the connection or the node that it was made for.
#pragma once

#include <cstdint>
#include <utility>

#include "base/assert.h"
#include "quorate/plugin/base.h"

namespace quorate::flow {

// Which figure of flow::Usage the bytes count in. A Budget has only one.
enum class Use : uint8_t { kCharged, kKept, kGranted, kPlanned };

// Something that is reserved, or waited for.
class Resource : public plugin::Counted<plugin::Object> {
 public:
  // `bytes` is negative for a release. False: they count, but exceed a limit.
  virtual bool adjust(Use use, int64_t bytes) = 0;
  // A waiter was cancelled or has timed out, so the next one may be able to proceed.
  virtual void on_waiter_left() = 0;
};

class Reservation {
 public:
  Reservation() = default;
  // Holds nothing yet. Without a resource it only counts.
  explicit Reservation(Resource* resource, Use use = Use::kCharged)
      : resource_(plugin::Ref<Resource>::share(resource)), use_(use) {}
  Reservation(Reservation&& other) noexcept { swap(other); }
  Reservation& operator=(Reservation other) noexcept {
    swap(other);
    return *this;
  }
  ~Reservation() { shrink(bytes_); }

  // False: the bytes count, but exceed a limit. The caller should give up what they are for.
  bool grow(uint64_t bytes) {
    bytes_ += bytes;
    return !resource_ || resource_->adjust(use_, static_cast<int64_t>(bytes));
  }
  void shrink(uint64_t bytes) {
    QUORATE_ASSERT(bytes <= bytes_, "only what was reserved is released");
    bytes_ -= bytes;
    if (resource_ && bytes != 0) resource_->adjust(use_, -static_cast<int64_t>(bytes));
  }
  uint64_t bytes() const { return bytes_; }
  bool has_resource() const { return static_cast<bool>(resource_); }

 private:
  void swap(Reservation& other) noexcept {
    std::swap(resource_, other.resource_);
    std::swap(bytes_, other.bytes_);
    std::swap(use_, other.use_);
  }

  plugin::Ref<Resource> resource_;
  uint64_t bytes_ = 0;
  Use use_ = Use::kCharged;
};

// What a response gets for having waited: its bytes are safe from other responses, and it need not queue
// again. Keep it until the response is written, but never while waiting for the client or for memory.
class Grant {
 public:
  Grant() = default;
  explicit Grant(Reservation memory) : memory_(std::move(memory)) {}

  explicit operator bool() const { return memory_.has_resource(); }
  uint64_t bytes() const { return memory_.bytes(); }
  // So much was written, and is now charged by the transport.
  void use(uint64_t bytes) {
    memory_.shrink(bytes < memory_.bytes() ? bytes : memory_.bytes());
    is_used_ = true;
  }
  bool is_unused() const { return memory_.has_resource() && !is_used_; }

 private:
  Reservation memory_;
  bool is_used_ = false;
};

}  // namespace quorate::flow
