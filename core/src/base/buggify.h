// Rare things that are legal at any time, made common where whole clusters are simulated: FoundationDB's
// buggify.
//
//   const uint64_t most = buggify("raft: appends of one entry") ? 1 : options_.max_append_bytes;
//
// A site asks whether the rare thing that it names shall happen here. The thing must be legal whenever it
// happens and however often: work done in smaller steps, later, on another thread or by the slow way, or an
// error that every caller must bear. No other site has the same name, and the simulator's tests see each of
// them happen.
#pragma once

#include <cstdint>

namespace quorate {

// Who decides for all sites of the process. Null, always but in a simulation: tests/system/tidy lets only
// tests set it.
using BuggifyDecides = bool (*)(const char* site, uint32_t per_million);
inline constinit BuggifyDecides buggify_decides = nullptr;

// [thread-safe], [no-block] In production false, for a load and a branch that goes the same way every time.
// `per_million`: how often, in a run in which the site is switched on at all.
inline bool buggify(const char* site, uint32_t per_million = 50'000) {
  return buggify_decides != nullptr && buggify_decides(site, per_million);
}

}  // namespace quorate
