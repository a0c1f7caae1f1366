// Uses the state record's tallies to identify entries that an engine should have deleted.
#pragma once

#include <optional>
#include <vector>

#include "mvcc/contents.h"

namespace quorate::server::salvage {

// The positions of the candidates whose sum is `surplus`. No value: there are none, or the search would take
// more than seconds. REQUIRES: each is the tally of one entry, and their revisions ascend.
std::optional<std::vector<size_t>> find_surplus(const std::vector<mvcc::Tally>& candidates,
                                                const mvcc::Tally& surplus);

}  // namespace quorate::server::salvage
