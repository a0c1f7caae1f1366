// A node's server: what the services need of it. The services (kv.cc, lease.cc, maintenance.cc, ...) are
// functions over it; calls find them through the method table.
//
// [loop]
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "api/errors.h"
#include "api/ids.h"
#include "api/methods.h"
#include "lease/lessor.h"
#include "mvcc/store.h"
#include "quorate/node.h"
#include "runtime/turns.h"
#include "server/disk/data_dir.h"
#include "server/disk/log_repair.h"
#include "server/disk/stamp.h"
#include "server/integrity/contents_check.h"
#include "server/integrity/self_check.h"
#include "server/replication/cluster.h"
#include "server/replication/joiner.h"
#include "server/replication/pipeline.h"
#include "server/replication/slow_log.h"
#include "server/replication/snapshots.h"
#include "server/rpc/call.h"
#include "server/rpc/reply.h"
#include "server/state/alarms.h"
#include "server/state/applier.h"
#include "server/state/compactor.h"
#include "server/state/membership.h"
#include "watch/hub.h"

namespace quorate::server {

class Server final : public Node {
 public:
  Server(NodeEnvironment environment, NodeOptions options, NodeEvents events);
  ~Server() override;

  // Blocking, before the loop runs: opens or bootstraps the data directory and rebuilds everything from it.
  plugin::Status open();

  // ---- Node
  void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
               plugin::StreamReader** out) noexcept override;
  void begin() override;
  void drain(Task done) override;
  plugin::Status close() override;
  uint64_t member_id() const override { return membership_.self; }
  uint64_t cluster_id() const override { return membership_.cluster_id; }

  // ---- For calls
  uint64_t now_ns() const { return environment_.runtime.executor->clock().monotonic_ns(); }
  // Proposals and linearizable reads end after so long with "request timed out".
  uint64_t request_timeout_ns() const { return 5'000'000'000 + 2 * options_.election_ms * 1'000'000; }
  void call_began(Call& call);
  void watch_deadline(Call& call);
  void call_ended();
  void dispatch(plugin::Ref<UnaryCall> call);

  // ---- For services
  // Transactions that only read, and take long: what one has found takes 100 KB and more.
  const std::shared_ptr<Turns>& long_reads() const { return long_reads_; }
  // Transactions that write, and find much: from their proposal until their clients are given something.
  const std::shared_ptr<Turns>& long_writes() const { return long_writes_; }
  // Requests of some bytes that write large values again.
  const std::shared_ptr<Turns>& rewrites() const { return rewrites_; }
  // Parts of large answers.
  const std::shared_ptr<Turns>& parts() const { return parts_; }
  const NodeOptions& options() const { return options_; }
  const Runtime& runtime() const { return environment_.runtime; }
  // For what may come back when it is gone.
  std::weak_ptr<Server> weak() const { return self_; }
  Pipeline& pipeline() { return *pipeline_; }
  Cluster& cluster() { return *cluster_; }
  SelfCheck& self_check() { return *self_check_; }
  raft::RaftCore& raft() { return *raft_; }
  mvcc::Store& store() { return *store_; }
  lease::Lessor& lessor() { return lessor_; }
  watch::Hub& hub() { return *hub_; }
  Alarms& alarms() { return alarms_; }
  SlowLog& slow_log() { return slow_log_; }
  Membership& membership() { return membership_; }
  api::IdGenerator& ids() { return *ids_; }
  const HeaderWriter& header() const { return header_; }
  uint64_t term() const { return raft_->term().value; }
  api::ResponseHeader make_header(int64_t revision) const { return header_.make(revision, term()); }
  uint64_t disk_size() const;
  // Proposes `request` for a call, by default what its client sent, and hands it the outcome; errors are
  // answered here.
  void propose(EntryKind kind, plugin::Buffer request, plugin::Ref<UnaryCall> call,
               UniqueFunction<void(UnaryCall&, Outcome&)> answer);
  void propose(EntryKind kind, plugin::Ref<UnaryCall> call,
               UniqueFunction<void(UnaryCall&, Outcome&)> answer);
  // Runs `read` once the state is at least as new as this moment; errors are answered here.
  void read_barrier(plugin::Ref<UnaryCall> call, UniqueFunction<void(UnaryCall&)> read);
  // The same for a read of what this member has, which may be older than this moment, but not than what it
  // had before: after a start, or with another state, it waits until everything acknowledged is there again.
  void read_local(plugin::Ref<UnaryCall> call, UniqueFunction<void(UnaryCall&)> read);
  void when_caught_up(Pipeline::ReadWaiter task);
  // Whether something of that cost still fits under the quota; if not, the alarm is raised for the whole
  // cluster.
  bool within_quota(uint64_t cost);
  int64_t quota() const;
  // This member needs a snapshot to go on, and its disk has no room for it.
  bool lacks_snapshot_room() const;
  // What this member's engine has lost, where nobody else has it; empty: nothing that is known.
  const std::string& known_damage() const { return known_damage_; }
  bool stopping() const { return stopping_; }
  // Whether this member's state is known to be wrong, or may be: it serves nobody then.
  bool state_is_good() const { return health_ == StateHealth::kGood; }
  bool is_learner() const {
    const MemberInfo* self = membership_.find(membership_.self);
    return self != nullptr && self->is_learner;
  }

 private:
  // What times things within a turn of the loop.
  Clock* stopwatch() const {
    return environment_.stopwatch != nullptr ? environment_.stopwatch
                                             : &environment_.runtime.executor->clock();
  }
  wal::Options wal_options() const;
  mvcc::StoreOptions store_options() const;
  bool engine_is_volatile() const { return (environment_.engine_capabilities & plugin::kCapVolatile) != 0; }
  uint64_t quota_used() const;
  void check_quota(const raft::Entry& applied);
  bool must_relay() const;
  bool may_lack_writes() const;
  plugin::Status replace_lost_log();
  plugin::Status bootstrap();
  plugin::Status create_log(const wal::Base& base, const wal::Metadata& metadata, Term term);
  wal::Metadata new_metadata() const;
  plugin::Status repair_log(const plugin::Status& why, const wal::Recovered& log);
  plugin::Status replace_older_log(const plugin::Status& why, const wal::Recovered& log);
  plugin::Status nobody_to_ask(const plugin::Status& why) const;
  plugin::Status begin_new_log(const std::string& why, const LogNote& note);
  plugin::Status renew_log(const LogNote& note);
  bool has_others(std::string_view members) const;
  bool identify(LogNote* note) const;
  std::string started_as() const;
  LogNote identity() const;
  void keep_identity();
  void members_changed();
  plugin::Status replay_all(const plugin::Status& why, const wal::Base& base, mvcc::Recovered* recovered);
  plugin::Status open_existing();
  void say_end(const wal::Recovered& log) const;
  plugin::Status check_reach(const wal::Recovered& log, const mvcc::Recovered& recovered) const;
  plugin::Status replace_state(const plugin::Status& why, const wal::Recovered& log,
                               mvcc::Recovered* recovered);
  plugin::Status force_new_cluster(wal::Recovered* log);
  void forget_others();
  void join();
  void joined(const plugin::Status& status, Membership membership);
  std::vector<std::string> own_peer_urls() const;
  plugin::Status recover(wal::Recovered* log);
  plugin::Status open_store(const wal::Base& base, mvcc::Recovered* recovered);
  plugin::Status assemble(wal::Recovered log, const mvcc::Recovered& recovered);
  Pipeline::Events pipeline_events();
  Cluster::Hooks cluster_hooks();
  // Before a call gets to its method: why not.
  std::optional<api::RpcError> refusal(const plugin::CallInfo& info, const api::Method* method,
                                       bool for_peers) const;
  void on_leading();
  void on_change();
  void on_leaderless();
  void removed();
  void catch_up();
  void arm_early_timer();
  void let_clients_in();
  void first_read(uint64_t attempt);
  void on_caught_up();
  void answer_early_reads(const std::optional<api::RpcError>& error);
  void maybe_ready();
  void publish_self();
  void mark_start();
  void publish_version();
  void hand_over();
  void end_calls();
  void housekeeping();
  void sweep_leases();
  void arm_deadlines();
  void expire_deadlines();
  void fatal(const std::string& why);

  // ---- repair.cc
  enum class StateHealth : uint32_t { kGood, kUnsettled, kRebuilding };
  struct Replaced {  // by a snapshot whose Base is not durable yet
    std::unique_ptr<mvcc::Store> store;
    std::string directory;
  };
  Snapshots::Hooks snapshot_hooks();
  mvcc::Store::Events store_events();
  void offer_snapshot(MemberId member, const raft::SnapshotMeta& meta);
  void install(Received received);
  void on_base(Index index);
  void drop_damaged();
  void on_verdict(Verdict verdict, Index index);
  void set_health(StateHealth health, Index index);
  static bool served_when_corrupt(api::MethodId id);
  // This member's state cannot be trusted, or is not there.
  void rebuild(std::string_view why, Index index);
  void on_contradicted();
  void on_damage(const std::string& why);
  void on_other_contents(Verdict verdict, const mvcc::Proof& own);
  void ask_for_snapshot();
  void help(MemberId member, std::string_view log);
  void ask_to_be_passed(raft::RaftLog::Position leaders);
  void pass(Index index);
  LeaderAnswer log_end() const;
  void confirm_log_end(Cluster::Answered done);
  void on_note(const std::string& note);

  const std::shared_ptr<Server> self_{this, [](Server*) {}};
  NodeEnvironment environment_;
  NodeOptions options_;
  NodeEvents events_;
  const std::shared_ptr<Turns> long_reads_, long_writes_, rewrites_, parts_;
  DataDir data_dir_;
  Membership membership_;
  Alarms alarms_;
  lease::Lessor lessor_;
  SlowLog slow_log_;
  HeaderWriter header_;
  std::unique_ptr<api::IdGenerator> ids_;
  std::unique_ptr<mvcc::Store> store_;
  std::unique_ptr<wal::Wal> wal_;
  std::unique_ptr<raft::RaftCore> raft_;
  std::unique_ptr<Applier> applier_;
  std::unique_ptr<Pipeline> pipeline_;
  std::unique_ptr<Cluster> cluster_;
  std::unique_ptr<Joiner> joiner_;
  std::unique_ptr<Snapshots> snapshots_;
  std::unique_ptr<SelfCheck> self_check_;
  std::unique_ptr<ContentsCheck> contents_check_;
  std::string store_directory_;  // a name, as Base has it
  std::string base_members_;     // of the Base in force
  std::vector<Replaced> replaced_;
  Index replayed_to_;  // 0: the engine has all that was made anew from the log
  StateHealth health_ = StateHealth::kGood;
  std::string known_damage_;              // of a member that is alone; told already
  std::map<MemberId, uint64_t> helping_;  // with a snapshot; when they asked last
  TimerId repair_timer_ = 0;
  Term contradicted_in_;  // by its leader; told already
  wal::Metadata metadata_;
  std::unique_ptr<Stamp> stamp_;
  std::unique_ptr<watch::Hub> hub_;
  std::unique_ptr<Compactor> compactor_;
  DeadlineSet deadlines_;
  TimerId deadline_timer_ = 0;
  uint64_t deadline_armed_ns_ = 0;
  TimerId housekeeping_timer_ = 0;
  uint64_t last_housekeeping_ns_ = 0;
  OpenList open_calls_;
  TimerId drain_timer_ = 0;
  bool caught_up_ = false;      // the first read index of this boot, or of the present state, was applied
  bool reads_locally_ = false;  // that, or there was no leader for long
  uint64_t catching_up_ = 0;    // attempts
  TimerId early_timer_ = 0;
  std::vector<Pipeline::ReadWaiter> early_reads_;
  uint32_t publishing_ = 0;  // of publish_self and publish_version, under way
  TimerId publish_timer_ = 0;
  bool serving_ = false;  // on_serving was told
  bool ready_ = false;
  bool stopping_ = false;
  bool failed_ = false;
  bool joining_ = false;  // nothing else is there yet
  bool removed_ = false;
  uint64_t removed_ns_ = 0;
  Membership forgotten_;                  // by --force-new-cluster; empty: nobody
  peer::Promised shared_with_forgotten_;  // the end of the log before that
  Index forgotten_at_;                    // the entry that says so; 0: the engine has synced it
  bool alarm_proposed_ = false;
  Task drained_;
};

// ---- Services: one function per unary method; null: not built yet, answered with Unimplemented.
using Handler = void (*)(Server&, plugin::Ref<UnaryCall>);
Handler handler_of(api::MethodId id);
// The reader of a streaming method, or null where it is not built yet.
plugin::StreamReader* make_stream(Server&, const api::Method&, const plugin::CallInfo&,
                                  plugin::ServerWriter*);

// Memory for what a request consists of, beside its bytes: an empty element takes up to a hundred times its
// two.
inline constexpr size_t kMostDecoded = size_t{8} << 20;
// Decodes a call's request; on an error answers it and returns false.
template <typename Request>
bool decode_call(UnaryCall& call, wire::Arena& arena, Request* request, size_t most = kMostDecoded) {
  arena.limit_to(most);
  wire::DecodeError error = wire::decode(request, {call.message().chars(), call.message().size()}, arena);
  if (error == wire::DecodeError::kNone) return true;
  call.finish(api::undecodable_request(wire::text_of(error)));
  return false;
}

api::RpcError to_error(mvcc::ReadError error, const std::string& text);

namespace kv {
void range(Server&, plugin::Ref<UnaryCall>);
void put(Server&, plugin::Ref<UnaryCall>);
void remove(Server&, plugin::Ref<UnaryCall>);
void txn(Server&, plugin::Ref<UnaryCall>);
void compact(Server&, plugin::Ref<UnaryCall>);
plugin::StreamReader* range_stream(Server&, const api::Method&, const plugin::CallInfo&,
                                   plugin::ServerWriter*);
}  // namespace kv
namespace leases {
void grant(Server&, plugin::Ref<UnaryCall>);
void revoke(Server&, plugin::Ref<UnaryCall>);
void time_to_live(Server&, plugin::Ref<UnaryCall>);
void list(Server&, plugin::Ref<UnaryCall>);
plugin::StreamReader* keep_alive(Server&, const api::Method&, const plugin::CallInfo&, plugin::ServerWriter*);
// What only the leader knows of a lease; this member leads.
void answer_for_leader(Server&, const AskCall&, UniqueFunction<void(const LeaderAnswer&)> done);
}  // namespace leases
namespace maintenance {
void alarm(Server&, plugin::Ref<UnaryCall>);
void status(Server&, plugin::Ref<UnaryCall>);
void defragment(Server&, plugin::Ref<UnaryCall>);
void hash(Server&, plugin::Ref<UnaryCall>);
void hash_kv(Server&, plugin::Ref<UnaryCall>);
void move_leader(Server&, plugin::Ref<UnaryCall>);
}  // namespace maintenance
namespace cluster {
void member_list(Server&, plugin::Ref<UnaryCall>);
void change_members(Server&, plugin::Ref<UnaryCall>);
// Judges and proposes a change; this member leads.
void decide_change(Server&, const AskCall&, UniqueFunction<void(const LeaderAnswer&)> done);
}  // namespace cluster
namespace auth {
void status(Server&, plugin::Ref<UnaryCall>);
void authenticate(Server&, plugin::Ref<UnaryCall>);
}  // namespace auth
namespace locks {
void lock(Server&, plugin::Ref<UnaryCall>);
void unlock(Server&, plugin::Ref<UnaryCall>);
}  // namespace locks
namespace elections {
void campaign(Server&, plugin::Ref<UnaryCall>);
void proclaim(Server&, plugin::Ref<UnaryCall>);
void leader(Server&, plugin::Ref<UnaryCall>);
void resign(Server&, plugin::Ref<UnaryCall>);
plugin::StreamReader* observe(Server&, const api::Method&, const plugin::CallInfo&, plugin::ServerWriter*);
}  // namespace elections
namespace health {
void check(Server&, plugin::Ref<UnaryCall>);
void list(Server&, plugin::Ref<UnaryCall>);
plugin::StreamReader* watch(Server&, const api::Method&, const plugin::CallInfo&, plugin::ServerWriter*);
}  // namespace health
namespace watches {
plugin::StreamReader* open(Server&, const api::Method&, const plugin::CallInfo&, plugin::ServerWriter*);
}

}  // namespace quorate::server
