// The temporary directory in which --check-config builds the member that a restore or an import would make.
#pragma once

#include <string>

#include "quorate/options.h"
#include "quorate/plugin/base.h"

namespace quorate::host {

// [serial]. Removes the directory when it is destroyed.
class DryRunDirectory {
 public:
  DryRunDirectory() = default;
  DryRunDirectory(const DryRunDirectory&) = delete;
  DryRunDirectory& operator=(const DryRunDirectory&) = delete;
  ~DryRunDirectory() { remove(); }

  // In $TMPDIR, or else /tmp; mode 0700. Errors: io.
  plugin::Status create();
  const std::string& path() const { return path_; }

  // no_space: the disks of the node's directories could not take what was built here.
  plugin::Status check_fits(const NodeOptions& node) const;
  // Adds the cure to an error that is about this directory rather than the node's.
  plugin::Status explain(const plugin::Status& error) const;
  // Removes the directory and ends the process if SIGINT or SIGTERM is pending. REQUIRES: they are blocked.
  void exit_if_interrupted() const;

 private:
  void remove() const;

  std::string path_;
};

}  // namespace quorate::host
