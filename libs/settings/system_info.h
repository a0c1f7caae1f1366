// Facts about the machine and the container that defaults depend on.
#pragma once

#include <cstdint>
#include <string>

namespace quorate::host {

// The lowest memory limit, in bytes, of this process's cgroup (v1 or v2) and its known ancestors.
// UINT64_MAX if there is none. `root` is prepended to every path that is read, for tests.
uint64_t cgroup_memory_limit(const std::string& root = "");

struct AvailableMemory {
  uint64_t bytes = 0;
  bool is_limit = false;  // of the cgroup. Otherwise other programs may share that memory
};

// The lowest of the physical memory, MemTotal of /proc/meminfo, and the cgroup's limit.
AvailableMemory available_memory(const std::string& root = "");

// The same for the CPU quota, in CPUs and rounded up.
uint64_t cgroup_cpu_limit(const std::string& root = "");

// The CPUs that the process may run on, or the cgroup's quota if that is lower.
uint32_t available_cpus();

// The IPv4 address of the interface that has the default route. Empty if there is none.
std::string default_route_address();

}  // namespace quorate::host
