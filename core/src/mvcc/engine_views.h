// Opens views of an engine, and reads its state record. Any thread; blocking.
#pragma once

#include "mvcc/records.h"
#include "quorate/plugin/storage.h"

namespace quorate::mvcc {

// An engine that returns ok without a view is an error. REQUIRES: *out is empty.
plugin::Status open_view(plugin::Store* store, plugin::Ref<plugin::ReadView>* out);

// *fresh: the engine holds nothing at all.
plugin::Status read_state(plugin::Store* store, State* state, bool* fresh);
plugin::Status read_state(plugin::ReadView* view, State* state, bool* fresh);

}  // namespace quorate::mvcc
