// Copies the intact records of keys, and works out what is lost.
#pragma once

#include <set>

#include "quorate/salvage.h"
#include "server/disk/salvage/reader.h"
#include "server/disk/salvage/writer.h"

namespace quorate::server::salvage {

struct CopiedRecords {
  int64_t last_revision = 0;  // 0: there is none
  std::set<int64_t> leases;   // of the keys' newest versions
};

// If loss->is_end_unknown, the revision of `state` is only an estimate. Keeps each key and revision in
// memory, but no value. Blocks.
CopiedRecords copy_key_records(const mvcc::State& state, Reader& from, Writer& to, SalvageLoss* loss);

}  // namespace quorate::server::salvage
