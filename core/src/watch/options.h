// The limits and intervals of watches.
#pragma once

#include <cstdint>
#include <memory>

namespace quorate::watch {

// A response of this size needs no share of the budget of all connections.
inline constexpr uint64_t kSmallResponseBytes = 64u << 10;

struct Options {
  uint64_t progress_interval_ns = 600'000'000'000;
  uint64_t max_response_bytes = 2u << 20;     // larger ones are split where the watcher asked for fragments
  uint64_t stream_buffer_bytes = 512u << 10;  // queued per stream; beyond, its watchers fall behind
  uint64_t pending_bytes = 4u << 20;  // kept for a watcher; a revision that is larger is sent bit by bit
  // Between two rounds of sending: so long per message that the last one sent, at most the second. A change
  // that few watch is sent at once; what many watch in quick succession travels together, since each message
  // and each packet costs more than what it carries.
  uint64_t round_ns_per_message = 10'000;  // about the cost of a message in a packet of its own
  uint64_t round_ns_max = 5'000'000;
  // Events kept in memory for watchers that are a little behind, so many bytes and so long. Each of them
  // keeps a page of the allocator's, wherever it was made: also among 100,000 watchers that are gone.
  uint64_t recent_bytes = 4u << 20;
  uint64_t held_recent_bytes = 16u << 20;  // instead, while a watcher of previous values needs them
  uint64_t recent_ns = 5'000'000'000;
  // So many looks at those events, by all watchers together, in so long: some ms of CPU.
  uint64_t recent_looks = 100'000;
  uint64_t recent_looks_ns = 50'000'000;
  // What all clients together may watch with keys of more than a kilobyte: bytes beyond that one.
  uint64_t long_keys_bytes = 4u << 20;
  // The node's counter for InPieces.
  std::shared_ptr<uint64_t> piecewise_responses = std::make_shared<uint64_t>();
};

}  // namespace quorate::watch
