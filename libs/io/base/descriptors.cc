#include "libs/io/base/descriptors.h"

#include <sys/resource.h>

#include <algorithm>

namespace quorate::host {

uint64_t open_file_limit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return UINT64_MAX;
  return limit.rlim_cur;
}

uint64_t raise_open_file_limit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < limit.rlim_max) {
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);  // if a sandbox refuses, the old limit stays
  }
  return open_file_limit();
}

uint64_t engine_files_for(uint64_t limit, uint64_t memory_bytes) {
  constexpr uint64_t kForClients = 65536;
  constexpr uint64_t kMaxFiles = 16384;          // about 160 GB of tables
  constexpr uint64_t kMemoryPerFile = 1u << 20;  // its index takes about a twentieth of that
  const uint64_t spare = limit - std::min(limit, kForClients);
  // Each table is reserved twice, so 3 % cost the clients 6 %. A very low limit leaves them all.
  constexpr uint64_t kLowLimit = 2048;
  const uint64_t share = (limit - std::min(limit, kLowLimit)) / 100 * 3;
  return std::clamp(
      std::min(kDefaultEngineFiles + std::max(share, spare / 16), memory_bytes / kMemoryPerFile),
      kDefaultEngineFiles, kMaxFiles);
}

DescriptorPlan plan_descriptors(uint64_t limit, uint64_t engine_files, uint64_t io_threads) {
  constexpr uint64_t kBaseReserve = 150;  // etcd's figure
  constexpr uint64_t kFewClients = 800;
  constexpr uint64_t kPerThread = 5, kThreadsInReserve = 4;
  const uint64_t more_threads = io_threads - std::min(io_threads, kThreadsInReserve);
  const uint64_t reserve = kBaseReserve + 2 * engine_files + kPerThread * more_threads;
  DescriptorPlan plan;
  plan.max_clients = std::max({limit - std::min(limit, reserve), limit / 4, uint64_t{1}});
  plan.wanted = reserve + std::max(kFewClients, (reserve + 2) / 3);
  return plan;
}

}  // namespace quorate::host
