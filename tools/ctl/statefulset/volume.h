// What the pod agent keeps on a pod's volume. Every change is atomic and durable. Errors are thrown.
#pragma once

#include <filesystem>
#include <optional>

#include "tools/ctl/statefulset/plan.h"

namespace quorate::ctl::statefulset {

// [serial]
class Volume {
 public:
  // Deletes what an interrupted change has left.
  explicit Volume(const std::filesystem::path& root);

  // The server's --data-dir.
  const std::filesystem::path& data() const { return data_; }
  bool has_data() const;
  void discard_data() const;

  // A directory for data that does not count until commit_scratch().
  const std::filesystem::path& scratch() const { return scratch_; }
  void commit_scratch() const;

  // A snapshot that an operator has put there for a new cluster to start from. It need not exist.
  std::filesystem::path snapshot() const { return root_ / "restore.db"; }

  // Whether the request to recover from this pod has been used up.
  bool has_recovered() const;
  void set_recovered(bool has_recovered) const;

  std::optional<Identity> identity() const;
  void set_identity(const Identity& identity) const;

 private:
  const std::filesystem::path root_, data_, scratch_;
};

// Deletes the segments in a separate --wal-dir. REQUIRES: their member has left the cluster.
void discard_log(const std::filesystem::path& wal_dir);

}  // namespace quorate::ctl::statefulset
