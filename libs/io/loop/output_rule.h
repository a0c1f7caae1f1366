// What an iteration of the event loop may send grows with what it has read, from clients and from peers.
// Otherwise a watcher falls behind the writers as soon as the loop is busy. See ADR 49.
#pragma once

#include <algorithm>
#include <cstdint>

namespace quorate::host {

struct OutputAllowance {
  // How often a flush refills a connection's socket queue. This moves only what its calls have queued.
  uint32_t rounds = 0;
  // How often posted tasks and the flush run again, without reading. Catch-ups and lists advance in each.
  uint32_t extra_passes = 0;
  // No such pass begins after they have taken this long, which leaves most of the loop to the writers.
  uint64_t extra_ns = 0;

  bool operator==(const OutputAllowance&) const = default;
};

// For an iteration that has read `input_bytes`, and has worked for `elapsed_ns`.
constexpr OutputAllowance output_allowance(uint64_t input_bytes, uint64_t elapsed_ns) {
  constexpr uint64_t kStepBytes = 128u << 10, kMaxSteps = 32;
  // A round is 64 KiB, so a connection may send four times the input. An event with its previous value is
  // twice its put, and the rest lets a watcher catch up.
  constexpr uint32_t kRoundsPerStep = 8;
  const auto steps = static_cast<uint32_t>(std::min(input_bytes / kStepBytes, kMaxSteps));
  return {kRoundsPerStep * (1 + steps), steps, steps == 0 ? 0 : elapsed_ns / 4};
}

}  // namespace quorate::host
