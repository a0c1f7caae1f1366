// In what pieces an answer goes out that is not in memory as a whole. How far ahead of its client:
// CallFlow::has_much_queued().
#pragma once

#include <cstdint>

#include "quorate/plugin/base.h"

namespace quorate::server {

inline constexpr uint64_t kPartBytes = 32u << 10;  // read at a time, about; there must be room for it
// Copied of a large record: what waits for the client. With its head it fills a block of the allocator.
inline constexpr uint64_t kPieceBytes = (8u << 10) - sizeof(plugin::BufferControl);

}  // namespace quorate::server
