// What handlers may know and ask of the member itself: its status and health, leadership, and membership
// changes.
//
// [loop]
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "raft/raft.h"
#include "server/member/member_env.h"
#include "server/member/member_status.h"
#include "server/member/raft_storage.h"
#include "server/member/replication.h"
#include "server/state/applier.h"
#include "server/state/replicated_state.h"

namespace quorate::telemetry {
struct PeerMetrics;
}

namespace quorate::server {

class Admin {
 public:
  struct Parts {
    const MemberEnv& env;
    const MemberStatus& status;
    const ReplicatedState& state;
    const Late<raft::RaftCore>& raft;
    const Late<LogAppender>& appender;
    const Late<MemberHealth>& member_health;
    const Late<ApplyQueue>& apply_queue;
    Late<Proposals>& proposals;
    Late<Cluster>& cluster;
  };
  explicit Admin(const Parts& parts) : parts_(parts) {}

  // ---- Status and health
  MemberId leader() const;  // 0: none is known
  Index commit_index() const;
  Index last_index() const;
  // What the engine has on disk, and what it has been given and has not written yet.
  uint64_t disk_size() const;
  // Problems of the member's disks, as texts for Status.errors.
  std::vector<std::string> disk_errors() const;
  // Set while the data directory is moved or deleted.
  std::optional<api::RpcError> directory_error() const;
  // The engine has lost data, and no other voter could send a snapshot.
  bool is_only_copy_damaged() const;
  // Null unless it is another member.
  const telemetry::PeerMetrics* peer_metrics(MemberId member) const;
  // Calls a method of peer/methods.h on another member. `done` runs once.
  void call_member(MemberId member, std::string_view method, plugin::Buffer request, uint64_t timeout_ns,
                   UniqueFunction<void(const api::RpcError&, plugin::Buffer)> done);
  bool stopping() const;
  // False: the member's state is invalid, or may be, and clients are refused.
  bool state_is_good() const;
  // Set: the cluster is a broken standby, or this member of a standby has no source to call.
  std::optional<api::RpcError> standby_error() const;

  // ---- Leadership
  bool is_leader() const;
  // It leads and has applied the first entry of its term, so it may decide on leases.
  bool is_established_leader() const;
  // `done` learns whether `target` leads within the request timeout. False: the transfer cannot begin.
  bool transfer_leadership(MemberId target, UniqueFunction<void(bool)> done);

  // ---- Membership changes
  // The number of voters, this one included, that have been connected since then.
  size_t connected_voters(uint64_t since_ns) const;
  bool is_connected(MemberId member) const;
  // The following REQUIRE is_leader().
  // How much of the log the member is known to have.
  Index match_index(MemberId member) const;
  // The index of the latest proposed change, which may be applied already.
  Index pending_change() const;
  raft::Proposed propose_change(const raft::ConfChange& change, UniqueFunction<void(Outcome&)> done);

 private:
  const Parts parts_;
};

}  // namespace quorate::server
