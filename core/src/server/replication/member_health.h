// Gathers the facts about this member's health, and puts them to the rules in health_rules.h. It takes no
// action itself. What it knows of disks and of other members is as of the last sample.
//
// [loop] Borrows its parts.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "base/late.h"
#include "mvcc/store.h"
#include "quorate/options.h"
#include "server/replication/disk_health.h"
#include "server/replication/health_rules.h"
#include "server/replication/leader_preference.h"
#include "server/replication/pipeline/log_appender.h"
#include "server/replication/transfer_backoff.h"
#include "server/state/membership.h"
#include "server/state/replicated_state.h"

namespace quorate::server {

class Snapshots;

class MemberHealth {
 public:
  struct Parts {
    Clock& clock;
    const NodeOptions& options;
    const raft::RaftCore& raft;
    const ReplicatedState& state;
    const wal::Wal& wal;
    const LogAppender& appender;
    const Late<Snapshots>& snapshots;  // may be empty
    std::function<bool(MemberId)> is_connected;
    const std::atomic<uint64_t>* stuck_read_ns = nullptr;  // of NodeEnvironment
  };
  MemberHealth(Parts parts, DiskHealth disks);

  // ---- Observations. The first four are periodic.
  void sample_disks();
  void sample_commits();
  void sample_members();
  // Returns true when is_leaderless() becomes true.
  bool sample_leader();
  // Read and write what Raft's messages report about health.
  void on_received(MemberId from, const raft::Message& message);
  void annotate(raft::Envelope& envelope);
  void on_leader(MemberId leader);
  void on_transfer_started() { last_transfer_ns_ = now_ns(); }
  void on_resigned();
  DiskHealth& disks() { return disks_; }
  const DiskHealth& disks() const { return disks_; }
  LeaderPreference& preference() { return preference_; }
  const LeaderPreference& preference() const { return preference_; }
  void forget(MemberId member);

  // ---- Facts
  health_rules::Facts facts() const;
  bool is_leaderless() const { return is_leaderless_; }
  // Whether it has heard from a leader, or as one from a majority, within the election timeout.
  bool had_leader_recently() const;
  bool others_can_serve() const { return others_can_serve_; }
  uint64_t time_without_leader_ns() const;
  bool lacks_snapshot_space() const;

  // ---- Decisions
  bool is_out_of_space() const;
  health_rules::Admission admit_write() const;
  bool must_pause_apply() const;
  bool may_delay_acks() const;
  bool must_proxy() const;
  bool must_end_calls() const;
  bool must_refuse_streams() const;
  bool is_unready() const;
  // An idle disk proves nothing. True: sync the log now, so that this member's next report does.
  bool take_log_probe();
  bool may_campaign() const;
  bool declines_leadership() const;
  bool must_pause_leases() const;
  bool must_resign() const;
  // That member's disk is slow, and this one's is not much faster.
  bool is_equally_slow(MemberId member) const;
  struct Transfer {
    health_rules::TransferReason reason = health_rules::TransferReason::kNone;
    MemberId target;  // 0 exactly if there is no reason
  };
  Transfer wanted_transfer() const;
  // The best connected and willing voter: by health, then priority, then the length of its log. 0: there is
  // none, or this member does not lead.
  MemberId successor(bool must_be_faster = false) const;

 private:
  uint64_t now_ns() const { return parts_.clock.monotonic_ns(); }
  health_rules::LeaderFacts leader_facts() const;
  bool is_in_large_entry() const;
  bool yields_for_space() const;
  bool is_slower_than(MemberId member) const;
  bool can_replace(MemberId member, MemberId sick) const;
  uint64_t disk_delay_ns(MemberId member) const;
  bool must_endure_slowness() const;
  void sample_fitness();
  LeaderPreference::Obstacle obstacle_of(MemberId member, const raft::Progress& progress) const;

  const Parts parts_;
  const uint64_t election_ns_, max_unsynced_bytes_, max_log_bytes_;
  DiskHealth disks_;
  uint64_t no_leader_since_ns_ = 0;  // 0: a leader is known
  bool is_leaderless_ = false;
  Index last_commit_;
  uint64_t last_commit_ns_ = 0;                      // when it last moved, or nothing was left to commit
  uint64_t last_transfer_ns_ = 0, resigned_ns_ = 0;  // 0: never
  MemberId leader_;                                  // the last one known
  std::vector<MemberId> needed_;                     // the cluster could not serve without one of these
  bool is_needed_ = false;                           // as the leader has reported
  bool others_can_serve_ = false;
  uint64_t probed_ns_ = 0, syncs_at_probe_ = 0;
  TransferBackoff slow_transfers_;
  uint64_t slow_transfer_ns_ = 0;  // of the last one

  // What only a member itself knows about its fitness to lead.
  struct Fitness {
    bool is_behind = false;
    uint64_t unreachable_voters = 0;
  };
  Fitness fitness_;
  std::map<MemberId, Fitness> reported_fitness_;
  // The commit index at the last two marks, which are an election timeout or more apart.
  Index older_commit_, newer_commit_;
  uint64_t commit_marked_ns_ = 0;
  LeaderPreference preference_{parts_.raft};
};

}  // namespace quorate::server
