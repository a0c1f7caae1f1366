// Decides whether a start refuses a directory, or replaces what is damaged or lost in it. Bootstrap acts on
// these rules, and predict_start() only reports them.
//
// Blocking. Nothing here writes or takes a lock.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "quorate/options.h"
#include "server/disk/data_dir.h"
#include "server/disk/log_repair.h"
#include "server/state/membership.h"

namespace quorate::server {

// In the member's directory, until a new cluster has its user root.
inline constexpr char kRootSetupFile[] = "root-setup";

// The latest member list that the log holds.
const std::string& members_in(const wal::Recovered& log);
// Empty if that list is malformed.
Membership membership_in(const wal::Recovered& log);
// Whether the log reaches back to the beginning, and so holds everything that the engine had.
bool is_complete(const wal::Recovered& log);

// Whether the member has joined, has never held an entry, and knows of no member that has served.
bool has_joined_unformed_cluster(const wal::Recovered& log);

// The members of --initial-cluster, with the ids that etcd computes. `self` is 0 if --name is not among them.
Membership founding_members(const NodeOptions& options);
std::vector<std::string> own_peer_urls(const NodeOptions& options);
// For LogNote::started_as.
std::string started_as(const NodeOptions& options);

// The member is to begin an empty log, and to recover from the others.
struct NewLog {
  std::string why;
  LogNote note;
};

// An error is a refusal for the operator, and says what to do.
class OpenRules {
 public:
  // All are borrowed. `can_dial`: there is a transport to other members.
  OpenRules(const Runtime& runtime, const NodeOptions& options, const DataDir& directory, bool can_dial)
      : runtime_(runtime), options_(options), directory_(directory), can_dial_(can_dial) {}

  // `engine` has written the data.
  plugin::Status check_engine(const std::string& engine) const;
  // For a start that obeys --force-new-cluster.
  static plugin::Status check_force(const wal::Recovered& log, const Membership& members);

  // Whether a founder that was first started as `existing` is now started as `new`, and may found its
  // cluster.
  bool founds_with(const wal::Recovered& log) const;

  plugin::Status on_damaged_log(const plugin::Status& why, const wal::Recovered& log, NewLog* out) const;
  // not_found: the directory has no member's data.
  plugin::Status on_lost_log(NewLog* out) const;

  // `why` is the error with which the engine did not open.
  bool has_newer_engine(const plugin::Status& why, const wal::Recovered& log) const;
  plugin::Status on_older_log(const plugin::Status& why, const wal::Recovered& log, NewLog* out) const;
  // ok: the state can be rebuilt, from the log or from the others.
  plugin::Status on_damaged_state(const plugin::Status& why, const wal::Recovered& log) const;

 private:
  FileSystem& files() const { return *runtime_.files; }
  bool has_other_voters(const LogNote& note) const;
  bool identify(LogNote* note) const;
  plugin::Status unrecoverable(const plugin::Status& why) const;

  const Runtime& runtime_;
  const NodeOptions& options_;
  const DataDir& directory_;
  const bool can_dial_;
};

}  // namespace quorate::server
