// Saves and defragments a stopped member. Blocking; the caller's thread is the loop's. Of the options only
// the directories are used. Errors are those of migrate().
#pragma once

#include "quorate/migrate.h"
#include "quorate/sha256.h"

namespace quorate {

struct SavedMember {
  int64_t revision = 0;
  uint64_t last_term = 0, last_index = 0;  // of the last entry that it holds
  std::string damage{};                    // of a salvage: why later writes may be missing; empty: none are
};

// Passes a snapshot file to `output`, which may throw. Only a majority could say which entries of the log are
// committed, so all are applied, as with --force-new-cluster. REQUIRES: the directories are a copy, which
// must never be started afterwards. `is_salvage`: damage leaves the latest state that is intact, and is no
// error.
plugin::Status save_copied_member(const MigrateEnvironment& environment, const NodeOptions& copy,
                                  bool is_salvage, NewSha256 new_sha256,
                                  const std::function<void(std::string_view)>& output, SavedMember* out);

plugin::Status defragment_member(const MigrateEnvironment& environment, const NodeOptions& options);

}  // namespace quorate
