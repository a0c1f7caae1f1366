// Remembers that the previous start had --force-new-cluster, so that a forgotten flag does not remove the
// members that were added since (docs/adr/0036-operator-mistakes.md).
//
// Blocking; before clients are served.
#pragma once

#include "server/disk/data_dir.h"
#include "server/state/membership.h"
#include "wal/wal.h"

namespace quorate::server {

struct ForceDecision {
  bool obeys = true;
  // If there are any, the flag is obeyed only if all of them are silent.
  std::vector<MemberInfo> if_silent{};
};

// Whether the other voters may have committed entries without this member. `members` is the log's list.
bool peers_may_be_majority(const wal::Recovered& log, const Membership& members);

class ForceMarker {
 public:
  ForceMarker(FileSystem& files, const DataDir& directory)
      : files_(files), directory_(directory.member_directory()), path_(directory.path("forced")) {}

  // The end of the log and the members, as the forced start found them. No members: the directory began empty
  // with the flag. Durable when it returns.
  plugin::Status write(Index last, const std::vector<uint64_t>& members) const;
  plugin::Status remove() const;
  // The flag is obeyed without a marker, in a copied directory, and until the members change after write().
  // From then on, it is obeyed only by a member that was forced before, and has at most one other voter.
  plugin::Status decide(const wal::Recovered& log, const Membership& members, ForceDecision* out) const;

 private:
  FileSystem& files_;
  const std::string directory_, path_;
};

}  // namespace quorate::server
