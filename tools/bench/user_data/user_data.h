// What `compare --from-snapshot` takes from a snapshot. Memory does not grow with the file.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "result.h"

namespace quorate::bench {

struct UserData {
  // A snapshot with the same keys and history. It has no users, alarms or leases, which would refuse the load
  // or delete keys during it.
  std::string snapshot;
  // The revisions since the last compaction, each a 64-bit size and a TxnRequest. One that exceeds the
  // default request limits is split.
  std::string history;
  uint64_t revisions = 0, transactions = 0, split_revisions = 0, history_bytes = 0;

  std::vector<std::string> keys;  // a uniform sample of those that exist
  uint64_t mean_entry_bytes = 0, largest_entry_bytes = 0;
  uint64_t page_keys = 0;  // at most 500, and so few that no page exceeds 32 MiB

  std::vector<Figure> profile;  // counts and sizes, from which no key or value can be learned
};

// Checks `file`, writes the two files into the private directory `scratch`, and shows its progress on stderr.
// Throws Failure.
UserData read_user_data(const std::string& file, const std::string& scratch);

}  // namespace quorate::bench
