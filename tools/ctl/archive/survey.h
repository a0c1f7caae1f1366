// What `quoratectl backup list` shows, from the objects' names and headers.
#pragma once

#include "tools/ctl/archive/archive.h"

namespace quorate::ctl::archive {

// Every revision and time of it can be restored, if the objects' bodies are intact.
struct Period {
  uint64_t timeline = 0;
  int64_t first_revision = 0, last_revision = 0, first_time_ns = 0, last_time_ns = 0;
  uint64_t snapshots = 0, cluster_id = 0;
  std::vector<Burst> bursts{};  // the highest peak first
};

struct Survey {
  std::vector<Period> periods;        // oldest first
  std::vector<std::string> problems;  // each names an object
};

// Throws Failure if the store does not respond, or the key is wrong.
Survey survey(const Archive& archive, size_t bursts_per_period);

// The largest groups of deletes in a batch, in the order of time.
std::vector<Burst> bursts_of(const backup::ChangeBatch& batch);

// Joins each peak with the seconds around it that have a tenth of its deletes. `seconds` is in the order of
// time.
std::vector<Burst> largest_bursts(const std::vector<Burst>& seconds, size_t count);

}  // namespace quorate::ctl::archive
