// Limits that are the same on every member, whatever its flags.
#pragma once

#include <cstdint>

namespace quorate {

// No member accepts a larger request, even with a higher --max-request-bytes. Every member replicates, stores
// and applies requests up to this size, even with a lower one: the flag only limits what a member's own
// clients may send. The peer transport and the write-ahead log size their limits from this value.
inline constexpr uint64_t kRequestCeilingBytes = uint64_t{128} << 20;

}  // namespace quorate
