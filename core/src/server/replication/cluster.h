// A member among the others: Raft's clock and messages, and leadership transfers.
//
// [loop] In a cluster of one nothing here runs; it is there for the day when a second member is added.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "peer/peers.h"
#include "quorate/options.h"
#include "raft/raft.h"
#include "server/replication/leader_call.h"
#include "server/replication/pipeline.h"
#include "server/replication/pipeline/forwarded_proposals.h"
#include "server/replication/removal_detector.h"
#include "server/replication/vote_guard.h"
#include "server/state/membership.h"

namespace quorate::server {

class Cluster final : public Outbox {
 public:
  static constexpr uint32_t kTickMs = 10;  // of the raft core
  // At most, without a wake-up. What tick() looks after besides the core may come so much later.
  static constexpr uint32_t kMostIdleTicks = 10;

  struct Parts {
    Runtime runtime;
    Dialer* dialer = nullptr;  // null: there are no others
    raft::RaftCore& raft;
    Scheduler& scheduler;
    MemberHealth& health;
    ForwardedProposals& forwarded;
    ApplyQueue& apply_queue;
    VoteGuard& votes;
    RemovalDetector& removal;
    Pipeline& pipeline;
    wal::Wal& wal;
    Membership& membership;
    const NodeOptions& options;
    telemetry::NodeMetrics& metrics;
    std::string node_id;  // of the log
    bool is_copy = false;
  };
  using Answered = UniqueFunction<void(const LeaderAnswer&)>;
  struct Hooks {
    // A question to the leader, which this member is, or believes to be.
    std::function<void(const AskCall&, Answered)> answer;
    // Calls of other members that are not of the raft core's and the leader's business. False: unknown.
    std::function<bool(peer::Request&, peer::Answer&)> on_request;
    std::function<void()> on_contradicted;  // a leader has other entries than those committed here
    std::function<void(const std::string&)> on_fatal;
    std::function<void()> on_leaderless;  // for three election timeouts; once, until there is one again
    std::function<bool()> is_busy;        // with work that a change of leader would undo
    std::function<void(bool)> on_copy;    // as in Peers::Hooks
  };
  Cluster(Parts parts, Hooks hooks);
  ~Cluster();

  void begin();
  // Who is a member, or where, has changed.
  void members_changed();
  bool alone() const { return parts_.membership.members().size() == 1; }
  // Whether there may be a leader that this member does not know: so many others are not known to be down.
  bool others_may_lead() const;
  // For calls that require a leader. A transfer or a quick failover does not count: etcd's members would
  // still believe in their old leader.
  bool lacks_leader() const;

  // ---- Of the pipeline.
  // Makes up for ticks that were slept through: before anything is fed to the core that depends on its time.
  void count_idle_ticks();
  void begin_step() override { count_idle_ticks(); }
  void send(raft::Envelope envelope) override;
  void flush() override;
  void on_role(const raft::SoftState& role);

  // ---- Calls from peer listeners, whose method begins with peer::kServicePrefix.
  void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer, plugin::StreamReader** out);
  peer::Peers* peers() { return peers_.get(); }
  const peer::Peers* peers() const { return peers_.get(); }

  // Hands leadership to `target`; `done` learns whether it leads now. False: not possible. `is_requested`:
  // by an operator, whose choice overrides priorities for a while.
  bool transfer(MemberId target, uint64_t deadline_ns, UniqueFunction<void(bool)> done,
                bool is_requested = false);
  // Whether a round trip to some member takes many milliseconds.
  bool is_distant() const { return is_distant_; }

  // What a request is told that came at `since_ns` and whose time is over: as etcd says it, by what was wrong
  // meanwhile.
  api::RpcError timeout_error(uint64_t since_ns) const;

  // How many voters, this one included, have been connected since then.
  size_t connected_voters(uint64_t since_ns) const;
  uint64_t connected_since_ns(MemberId member) const {
    return peers_ ? peers_->connected_since_ns(member) : 0;
  }
  void stop(const api::RpcError& why);

 private:
  struct Transfer {
    MemberId target;
    uint64_t deadline_ns = 0;
    UniqueFunction<void(bool)> done;
    bool is_requested = false;
  };

  uint64_t now_ns() const { return parts_.runtime.executor->clock().monotonic_ns(); }
  peer::Peers::Hooks peer_hooks();
  void start_clock();
  void arm();
  uint32_t idle_ticks() const;
  void tick();
  void restrict_core();
  void watch_disk();
  void watch_commits();
  void watch_priorities();
  void on_message(MemberId from, raft::Message message);
  void on_greeted(MemberId from, const peer::Hello& hello);
  void on_welcome(MemberId from, const peer::Welcome& welcome);
  bool on_request(peer::Request request, peer::Answer answer);
  void measure_distance();
  void log_leaderless();
  void log_leader(const raft::SoftState& role);

  Parts parts_;
  Hooks hooks_;
  std::unique_ptr<peer::Peers> peers_;
  bool stopped_ = false;
  bool is_distant_ = false;
  TimerId timer_ = 0;
  uint64_t last_tick_ns_ = 0;  // that was counted
  uint32_t idle_ticks_ = 0;    // that are left until timer_ is due, and still to be counted
  MemberId leader_;            // known now, or last
  uint64_t leader_since_ns_ = 0;
  Term logged_term_;  // of the leader that the log has named; 0: none, or it is lost
  std::vector<Transfer> transfers_;
};

}  // namespace quorate::server
