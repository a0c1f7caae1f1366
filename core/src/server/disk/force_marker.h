// Remembers that the previous start had --force-new-cluster, so that a forgotten flag does not remove the
// members that were added since (docs/adr/0036-operator-mistakes.md).
//
// Blocking; before clients are served.
#pragma once

#include "server/disk/data_dir.h"
#include "server/state/membership.h"
#include "wal/wal.h"

namespace quorate::server {

class ForceMarker {
 public:
  ForceMarker(FileSystem& files, const DataDir& directory)
      : files_(files), directory_(directory.member_directory()), path_(directory.path("forced")) {}

  // The end of the log and the members, as the forced start found them. Durable when it returns.
  plugin::Status write(Index last, const std::vector<uint64_t>& members) const;
  plugin::Status remove() const;
  // Whether the members have changed since write(). False without a marker, and in a copied directory.
  plugin::Status is_used_up(const wal::Recovered& log, const Membership& members, bool* out) const;

 private:
  FileSystem& files_;
  const std::string directory_, path_;
};

}  // namespace quorate::server
