// Moves a snapshot from the source to a spool file, and from there to the store. Errors are thrown as
// Failure.
#pragma once

#include <stop_token>

#include "tools/ctl/archive/environment.h"

namespace quorate::ctl::archive {

// [serial]; blocks.
struct SnapshotTransfer {
  bool is_wanted = false;  // otherwise only its users and roles are
  uint64_t timeline = 0, sequence = 0;
  Header header{};  // before the download, `end` is the least that it must hold
  plugin::Ref<File> file{};
  std::optional<backup::StateRecords> auth{};

  void download(const Environment& env, const Source& source);
  // Returns the header of what is stored under its name.
  Header upload(const Archive& archive, const std::stop_token& stop) const;
};

}  // namespace quorate::ctl::archive
