// Chooses the timeline and the snapshot that a restore starts from. Errors are thrown as Failure.
#pragma once

#include "tools/ctl/archive/restore.h"

namespace quorate::ctl::archive {

struct Start {
  const Timeline* timeline = nullptr;
  uint64_t snapshot = 0;  // its sequence number
  std::vector<std::string> warnings{};
};

// The result points into `timelines`. If the target fits none or several, the error lists them.
// REQUIRES: one of them has a snapshot.
Start choose_start(const Archive& archive, const std::vector<Timeline>& timelines, const Target& target);

}  // namespace quorate::ctl::archive
