// Divides the process's file descriptors between connections and everything that a member needs to keep its
// data: WAL segments, the storage engine's tables, snapshots and connections to other members.
#pragma once

#include <cstdint>

namespace quorate::host {

// Tables that an engine keeps open, unless its `open_files` option says otherwise.
inline constexpr uint64_t kDefaultEngineFiles = 512;

// More than that for a large store, as far as clients can spare them within `limit`, and `memory_bytes` hold
// the tables' indexes.
uint64_t engine_files_for(uint64_t limit, uint64_t memory_bytes);

// The soft limit on open files; UINT64_MAX if there is none.
uint64_t open_file_limit();

// Raises the soft limit on open files to the hard limit, and returns the limit that is then in force.
uint64_t raise_open_file_limit();

struct DescriptorPlan {
  uint64_t max_clients = 0;  // connections at a time
  uint64_t wanted = 0;       // the limit below which the reserve is incomplete or clients are few
};

// Reserves 150 descriptors, and `engine_files` twice, because a member has two stores open while it installs
// a snapshot. Clients get the rest, and at least a quarter of `limit`.
DescriptorPlan plan_descriptors(uint64_t limit, uint64_t engine_files, uint64_t io_threads = 0);

}  // namespace quorate::host
