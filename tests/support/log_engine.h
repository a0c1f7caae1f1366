// A storage engine for simulations: deterministic, on one thread, with the crash semantics that
// quorate/plugin/storage.h asks for, on whatever plugin::Files it is given. A log of batches is the store;
// its contents live in a memory engine, into which open() replays the log. For small stores.
//
// It can be told to lie, as broken engines do.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "quorate/plugin/host.h"
#include "quorate/plugin/storage.h"
#include "support/dice.h"

namespace quorate::test {

// What an evil engine does; each a chance of a million.
struct EngineLies {
  uint32_t damaged_reads = 0;  // of values: one bit is another
  uint32_t hidden_reads = 0;   // of entries: absent
  uint32_t lost_writes = 0;    // of a batch's changes: never made
  uint64_t told = 0;           // lies so far
  uint64_t lost = 0;           // of them, changes that were never made
  Dice dice{1};
  std::function<void()> on_read;    // for each record; may be empty
  std::function<void()> on_lookup;  // the same, but only in a multi-get
};

// `memory`: the engine of the storage-memory plugin. `lies` may be null and outlives the engine. [serial]
plugin::Ref<plugin::Engine> make_log_engine(plugin::Files* files, plugin::Ref<plugin::Engine> memory,
                                            EngineLies* lies = nullptr);
constexpr uint64_t kLogEngineCapabilities = 1;  // kCapDeleteRange

}  // namespace quorate::test
