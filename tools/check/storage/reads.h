// Reads through a view, compared with what it must hold. Each returns an error of the engine to its caller,
// and fails the check for a wrong result, also for one that precedes an error.
#pragma once

#include "tools/check/storage/storage_harness.h"

namespace quorate::check {

// The value that a key must have; null: it must be absent.
using Lookup = std::function<const std::string*(const std::string& key)>;
Lookup lookup_in(const Model::Map& map);

// Returns ok for a key that is rightly absent.
plugin::Status checked_get(plugin::ReadView* view, uint32_t keyspace, const std::string& key,
                           const Lookup& expected);
plugin::Status checked_multi_get(plugin::ReadView* view, uint32_t keyspace,
                                 const std::vector<std::string>& keys, const Lookup& expected);
// The sink stops the scan at the entry number `limit`.
plugin::Status checked_scan(plugin::ReadView* view, const plugin::ScanOptions& options, uint64_t limit,
                            const Model::Map& expected);

}  // namespace quorate::check
