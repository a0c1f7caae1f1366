// What `snapshot save --salvage` prints about a damaged engine.
#pragma once

#include <string>

#include "quorate/salvage.h"

namespace quorate::ctl {

// The exit code if a snapshot was saved that has holes. etcdctl does not use it.
inline constexpr int kSavedWithHoles = 7;

// Whole lines, with keys quoted. Empty if the engine's records did not have to be salvaged.
std::string salvage_report(const SalvageLoss& loss);

}  // namespace quorate::ctl
