// The matching keys as they were at a revision of the cluster, or in a snapshot file. Each is visited once.
// Errors are thrown as Failure.
#pragma once

#include <functional>

#include "tools/ctl/restore_keys/cluster.h"
#include "tools/ctl/restore_keys/pattern.h"

namespace quorate::ctl::restore_keys {

using Visit = std::function<void(KeyValue)>;

// In the order of the keys. With revision 0, each page is as new as possible.
void read_history(const Cluster& cluster, int64_t revision, const std::vector<Pattern>& patterns,
                  const Visit& visit, bool shows_progress = true);
// Returns the file's revision. Needs 24 bytes of memory for each version of a matching key.
int64_t read_file(const std::string& path, bool checks_hash, const std::vector<Pattern>& patterns,
                  const Visit& visit);

}  // namespace quorate::ctl::restore_keys
