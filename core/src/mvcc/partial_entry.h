// The engine's side of an entry that spans several batches (docs/adr/0006-large-entries-in-slices.md).
//
// Until the entry's last batch, the state record describes the store before the entry and has
// State::has_partial_entry set. The records of the next revision are then no part of the store.
#pragma once

#include "mvcc/records.h"
#include "quorate/plugin/storage.h"
#include "quorate/runtime.h"

namespace quorate::mvcc {

// A view whose scans leave those records out. *state is what `view` holds, and becomes what the result holds.
plugin::Ref<plugin::ReadView> hide_partial_entry(plugin::Ref<plugin::ReadView> view, State* state);

// Removes those records from a store that nobody else writes, and syncs it. `state` is what the engine holds,
// and `mark` that of the handle's last write. After a crash or an error it can be called again. Blocks.
// Errors: the engine's.
plugin::Status remove_partial_entry(const Runtime& runtime, plugin::Store* store, State state,
                                    plugin::Mark mark);

}  // namespace quorate::mvcc
