// Keeps the report true while the log is applied to a store that lacks records. [loop]
#pragma once

#include "lease/lessor.h"
#include "mvcc/store.h"
#include "quorate/salvage.h"

namespace quorate::server::salvage {

// Call before a normal entry is applied. Adds the keys on which it may now have another effect than it had.
// False: it must not be applied, nor any later one.
bool note_uncertain_keys(const plugin::Buffer& entry, const mvcc::Store& store, SalvageLoss* loss);

// Call after the last entry. Brings loss->keys up to date, replaces missing leases, and compacts behind the
// damage. `engine_revision` is the store's before the first entry.
void finish_replay(mvcc::Store& store, const lease::Lessor& lessor, int64_t engine_revision,
                   SalvageLoss* loss);

}  // namespace quorate::server::salvage
