// Makes a valid engine directory from the intact records of a damaged one. See ADR 48.
#pragma once

#include "quorate/migrate.h"
#include "quorate/salvage.h"

namespace quorate::server::salvage {

// `to` is an empty directory. Its history is compacted behind the last lost revision, as far as it goes. If
// the state record is lost, its applied index is 0, and `estimated_revision` guides the search for records.
// Blocks. Errors: corruption (the engine does not open, or has nothing intact), and the engine's.
plugin::Status copy_intact_records(const EngineChoice& engine, const std::string& from, const std::string& to,
                                   int64_t estimated_revision, SalvageLoss* loss);

}  // namespace quorate::server::salvage
