// Units for times and durations, which are nanoseconds in a uint64_t and have names that end in _ns.
#pragma once

#include <cstdint>

namespace quorate {

inline constexpr uint64_t kMillisecond = 1'000'000;
inline constexpr uint64_t kSecond = 1000 * kMillisecond;

}  // namespace quorate
