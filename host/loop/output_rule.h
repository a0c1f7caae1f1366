// What an iteration of the event loop may send grows with what it has read, from clients and from peers.
// Otherwise a watcher falls behind the writers as soon as the loop is busy. See ADR 49.
#pragma once

#include <algorithm>
#include <cstdint>

namespace quorate::host {

// How often a flush refills a connection's socket queue, in an iteration that has read `input_bytes`. This
// moves only what its calls have queued.
constexpr uint32_t flush_rounds_for(uint64_t input_bytes) {
  constexpr uint64_t kStepBytes = 128u << 10, kMaxSteps = 32;
  // A round is 64 KiB, so a connection may send four times the input. An event with its previous value is
  // twice its put, and the rest lets a watcher catch up.
  constexpr uint32_t kRoundsPerStep = 8;
  return kRoundsPerStep * (1 + static_cast<uint32_t>(std::min(input_bytes / kStepBytes, kMaxSteps)));
}

}  // namespace quorate::host
