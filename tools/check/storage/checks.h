// The checks that storage_suite() lists, other than those in its own file.
#pragma once

#include "tools/check/storage/storage_harness.h"

namespace quorate::check {

// model.cc
void check_scan_order(const Target& target);
void check_long_reads(const Target& target);
void check_random_operations(const Target& target);

// threads.cc
void check_several_stores(const Target& target);
void check_concurrent_views(const Target& target);
void check_close_under_views(const Target& target);

// crashes.cc
void check_synced_writes(const Target& target);
void check_atomic_batches(const Target& target);
void check_durable_open(const Target& target);
void check_power_cuts(const Target& target);

// real_crashes.cc. Each check_real_ replaces its namesake for a durable engine with its own I/O.
void check_kills(const Target& target);
void check_real_synced_writes(const Target& target);
void check_real_durable_open(const Target& target);
void check_real_power_cuts(const Target& target);

// large_batches.cc
void check_large_batches(const Target& target);
void check_real_atomic_batches(const Target& target);

// faults.cc
void check_disk_full(const Target& target);
void check_real_disk_full(const Target& target);
void check_io_errors(const Target& target);
void check_read_errors(const Target& target);
void check_bit_flips(const Target& target);

// sequences.cc
void check_sequences(const Target& target);
void check_fault_sequences(const Target& target);
void check_real_fault_sequences(const Target& target);

// resources.cc
void check_leaks(const Target& target);
void check_space(const Target& target);
void check_steady_space(const Target& target);
void check_reclaim(const Target& target);
void check_stalled_disk(const Target& target);
void check_pinned_reads(const Target& target);

// reports.cc
void check_figures(const Target& target);
void check_stored_secrets(const Target& target);

// bulk_load.cc
void check_bulk_load(const Target& target);
void check_bulk_load_faults(const Target& target);

// ---- Parts of faults.cc, for tests that know an engine's files ----

// Writes to a store on a simulated disk, injects a fault, and checks the refusal and the recovery.
struct FaultScenario {
  std::function<void(FaultFiles&)> inject;
  plugin::Code code = plugin::Code::kIo;  // of the refusal
  uint64_t batches = 2000;                // written after the fault, unless one is refused
  // Optional. Called after a refusal, with the last batch that write() accepted.
  std::function<void(Subject&, uint64_t last)> when_refused;

  // False if the engine refused nothing, and lost nothing either.
  bool run(const Target& target) const;
};

// Opens a store that held `batches` of `seed` before its files were damaged. Returns what it reads wrongly
// without an error, or "". An exact earlier prefix is not wrong.
std::string unnoticed_damage(Subject* subject, uint64_t seed, uint64_t batches);

}  // namespace quorate::check
