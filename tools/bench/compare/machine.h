// The machine on which `compare` runs, and what else runs on it.
#pragma once

#include "compare/comparison.h"

namespace quorate::bench {

// The time in UTC, by a pattern of strftime().
std::string time_text(const char* pattern);
void describe_environment(Comparison& comparison, const std::vector<std::string>& command_line,
                          const std::string& scratch);

// Nanoseconds since boot, summed over the CPUs that this process may use.
struct CpuTimes {
  static CpuTimes now();
  uint64_t busy = 0;  // in processes, or taken by a hypervisor
  uint64_t total = 0;
};

// A warning if others than the servers and the client, which took `own_ns`, had over a quarter of the CPUs.
// Otherwise empty.
std::string busy_warning(const CpuTimes& before, const CpuTimes& after, uint64_t own_ns);

}  // namespace quorate::bench
