// How much memory a member's queues and buffers may take, for the memory that the member has.
// docs/reference/resources.md has it as a table. One request is always admitted, however large it is.
#pragma once

#include <algorithm>
#include <cstdint>

namespace quorate {

struct MemoryBudget {
  static constexpr uint64_t kMiB = 1u << 20, kGiB = 1u << 30;

  uint64_t memory = kGiB;  // of the machine or the container, in bytes

  // Write batches that the engine has not synced.
  uint64_t unsynced_writes() const { return scaled(128); }
  // Of them, what starts a sync. More would only make a restart longer.
  uint64_t engine_sync() const { return std::min(scaled(32), 32 * kMiB); }
  // Applied entries that a leader keeps for a member that lags.
  uint64_t lagging_log() const { return scaled(64); }
  // Committed entries that wait for the apply, before a follower makes the leader wait.
  uint64_t apply_backlog() const { return scaled(32); }
  // Proposals that are not in the log yet.
  uint64_t proposals() const { return scaled(64); }
  // The buffers of all client connections. In a small container, the others have left a smaller part.
  uint64_t connections() const { return memory < kGiB ? scaled(256) : scaled(512); }
  // For clients that read slowly, each of these: unread responses, records that were read for them, and their
  // large requests.
  uint64_t slow_clients() const { return 2 * kMiB * std::clamp<uint64_t>(memory / kGiB, 1, 16); }
  // The latest events, while a watcher of previous values is behind on them.
  uint64_t held_events() const { return std::clamp<uint64_t>(memory / 64, 4 * kMiB, 256 * kMiB); }
  // Large requests that are still arriving.
  uint64_t uploads() const { return 5 * kMiB * std::clamp<uint64_t>(memory / kGiB, 1, 16); }
  // The parts of long responses that are being built, and again the records that are being read.
  uint64_t long_responses(uint32_t workers) const {
    return 2 * kMiB * std::max<uint64_t>(std::min<uint64_t>(workers, memory / (256 * kMiB)), 1);
  }

 private:
  // `mib` holds from 1 to 4 GiB. It shrinks in proportion down to 128 MiB, and grows up to 8 GiB.
  uint64_t scaled(uint64_t mib) const {
    return mib * (memory < kGiB ? std::max(memory, kGiB / 8) : std::clamp(memory / 4, kGiB, 2 * kGiB)) / 1024;
  }
};

}  // namespace quorate
