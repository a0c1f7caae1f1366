// The entries of Inspect.Usage as a tree that accounts for every byte. console/src/space/usage.ts has the
// same.
#pragma once

#include <functional>
#include <vector>

#include "inspect.pb.h"

namespace quorate::ctl::du {

struct Node {
  quoratepb::UsageEntry entry;
  bool is_group = false;  // the keys that begin with the name, which does not end with the delimiter
  std::vector<Node> children;
};

using Scan = std::function<quoratepb::UsageResponse(const quoratepb::UsageRequest&)>;

inline uint64_t bytes_of(const quoratepb::UsageEntry& entry) {
  return entry.current_bytes() + entry.history_bytes();
}

// By writes, which are 0 unless they were counted, and then by size.
bool outranks(const quoratepb::UsageEntry& a, const quoratepb::UsageEntry& b);

// `entries` are some of the response to `request`. Where they leave much of a prefix unexplained, further
// scans look for groups of keys with a common stem, such as "session:". Children are sorted by rank.
Node make_tree(const quoratepb::UsageRequest& request, const quoratepb::UsageEntry& total,
               std::vector<quoratepb::UsageEntry> entries, const Scan& scan);

// What a node holds beside its children. It has no name.
quoratepb::UsageEntry rest_of(const Node& node);

}  // namespace quorate::ctl::du
