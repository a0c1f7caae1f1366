// Copies the intact records of leases, users, roles, alarms and v2 keys.
#pragma once

#include <set>

#include "quorate/salvage.h"
#include "server/disk/salvage/reader.h"
#include "server/disk/salvage/writer.h"

namespace quorate::server::salvage {

// Leaves out those with which a member could not start, because they depend on a lost one. `leases` are
// looked up singly if a scan fails. Blocks.
void copy_meta_records(const mvcc::State& state, const std::set<int64_t>& leases, Reader& from, Writer& to,
                       SalvageLoss* loss);

}  // namespace quorate::server::salvage
