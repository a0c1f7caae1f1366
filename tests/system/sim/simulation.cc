#include "simulation.h"

#include <algorithm>
#include <memory>

#include "auth_changes.h"
#include "authorization.h"
#include "check.h"
#include "consensus.h"
#include "nemesis.h"
#include "no_clocks.h"
#include "resources.h"
#include "server/server.h"
#include "support/raft/invariants.h"
#include "v2_load.h"

namespace quorate::sim {

using test::ClusterRig;

namespace {

class Simulation {
 public:
  explicit Simulation(const Plan& plan)
      : plan_(plan),
        sites_(plan.seed),
        dice_(plan.seed ^ 0x73696d),
        rig_({.seed = dice_.next(),
              .members = plan.members,
              .transport = plan.transport,
              .traced_seed = plan.seed}),
        nemesis_(&rig_, dice_.next()),
        workload_(&rig_, dice_.next()),
        watched_(plan.members),
        consensus_(plan.members) {
    if (!plan.buggify) sites_.end();
    turn_knobs();
  }

  Result run() {
    std::string violation = act();
    if (violation.empty()) violation = rest();
    if (violation.empty())
      violation = check(workload_.history, {.fastest_clock = nemesis_.fastest_clock, .leases_over = true});
    if (violation.empty()) violation = idle_without_clients();
    return report(printable(violation));
  }
  const History& history() const { return workload_.history; }

 private:
  // What an operator may choose, and what makes rare paths common.
  void turn_knobs() {
    for (size_t i = 0; i < rig_.size(); ++i) {
      NodeOptions& o = rig_.member(i).options;
      o.cache_bytes = dice_.heavy(2 << 10, 10);
      o.wal_segment_bytes = dice_.heavy(16, 3) * 4096;
      o.snapshot_entries = dice_.chance(500'000) ? dice_.heavy(5, 8) : 0;
      o.compaction_batch_limit = static_cast<uint32_t>(dice_.heavy(1, 10));
      o.apply_slice_keys = dice_.heavy(1, 10);
      o.watch_progress_interval_ns = dice_.heavy(200, 6) * kMillisecond;
      rig_.member(i).disk.sync_ns = dice_.heavy(50'000, 6);
    }
    rig_.net.max_delay_ns = dice_.heavy(200'000, 5);
    // Limits differ between members during every rolling change. Some refuse what others accept and
    // replicate.
    test::Dice dice(plan_.seed ^ 0x6c696d697473);
    for (size_t i = 0; i < rig_.size(); ++i) {
      NodeOptions& o = rig_.member(i).options;
      o.max_request_bytes = dice.heavy(4 << 10, 6);
      o.max_txn_ops = static_cast<uint32_t>(dice.heavy(3, 4));
      o.quota_bytes = dice.chance(200'000) ? -1 : static_cast<int64_t>(dice.heavy(64 << 20, 6));
      o.max_learners = static_cast<uint32_t>(dice.between(1, 3));
      o.compaction_sleep_ns = dice.between(1, 10) * kMillisecond;
      o.heartbeat_ms = 10 * dice.between(5, 10);
      o.election_ms = 100 * dice.between(7, 10);
    }
    // Slow transfers leave a member much to catch up with; a low limit takes that log away from it.
    for (size_t i = 0; i < rig_.size(); ++i) {
      NodeOptions& o = rig_.member(i).options;
      o.snapshot_bytes_per_second = dice.chance(200'000) ? 0 : dice.heavy(64 << 10, 4);
      o.retained_log_bytes = dice.heavy(64 << 10, 8);
    }
    // A third of the runs checkpoint leases, and in those a member may still lack the feature gate.
    const bool checkpoints = dice.chance(333'000);
    for (size_t i = 0; checkpoints && i < rig_.size(); ++i) {
      rig_.member(i).options.lease_checkpoint_interval_ns =
          dice.chance(200'000) ? 0 : dice.between(1, 6) * kSecond;
    }
    // Half of the runs choose index records for each member, and the nemesis changes that at some restarts.
    const bool chooses = dice.chance(500'000);
    for (size_t i = 0; chooses && i < rig_.size(); ++i)
      rig_.member(i).options.index_records = dice.chance(700'000);
    // In a fifth of the runs, members delay and refuse the writes of the clients, who have one address.
    const bool limits = dice.chance(200'000);
    for (size_t i = 0; limits && i < rig_.size(); ++i) {
      rig_.member(i).limits = {
          {{.subject = CallerLimit::Subject::kAddress, .writes = static_cast<double>(dice.between(5, 40))}},
          [](std::string_view) { return std::optional<size_t>(0); }};
    }
    for (size_t i = 0; limits && i < rig_.size(); ++i)
      rig_.member(i).limits.quotas = {{.prefix = "k1", .keys = 11}};  // there are only ten
    const bool has_priorities = dice.chance(500'000);
    for (size_t i = 0; has_priorities && i < rig_.size(); ++i)
      rig_.member(i).options.leader_priority = static_cast<uint32_t>(dice.below(10));
    for (size_t i = 0; i < rig_.size(); ++i)
      rig_.member(i).options.worker_threads = dice.chance(500'000) ? 4 : 0;
  }

  // Runs to that time; a violation that shows at once ends it.
  std::string run_to(uint64_t until) {
    while (rig_.time.step(until)) {
      nemesis_.look_after();
      if (std::string found = observe(); !found.empty()) return found;
      if (!workload_.violation.empty()) return workload_.violation;
      if (!authorization_.violation.empty()) return authorization_.violation;
    }
    return "";
  }
  template <typename Done>
  std::string wait(const char* what, uint64_t patience_ns, Done&& done) {
    const uint64_t until = rig_.time.now() + patience_ns;
    while (!done()) {
      if (std::string found = run_to(std::min(until, rig_.time.now() + 20 * kMillisecond)); !found.empty())
        return found;
      if (rig_.time.now() >= until && !done())
        return std::string("no liveness: ") + what + " for " + std::to_string(patience_ns / kSecond) + " s";
    }
    return "";
  }

  std::string act() {
    for (size_t i = 0; i < rig_.size(); ++i) {
      if (plugin::Status s = rig_.start(i); !s.ok())
        return std::string("the first start fails: ") + std::string(s.text());
    }
    std::string violation = wait("no leader at the start", 10 * kSecond, [&] { return all_ready(); });
    Authorization::runs_in(plan_.seed) ? authorization_.start() : auth_changes_.start();
    v2_.start();
    workload_.start_monitors(std::min<size_t>(rig_.size(), 2));
    const uint64_t began = rig_.time.now();
    size_t a = 0, f = 0;
    while (violation.empty() && (a < plan_.acts.size() || f < plan_.faults.size())) {
      const bool fault =
          a == plan_.acts.size() || (f < plan_.faults.size() && plan_.faults[f].at_ns < plan_.acts[a].at_ns);
      violation = run_to(began + (fault ? plan_.faults[f].at_ns : plan_.acts[a].at_ns));
      if (!violation.empty()) break;
      if (fault) {
        nemesis_.strike(plan_.faults[f++]);
      } else {
        ++acts_[static_cast<size_t>(plan_.acts[a].act)];
        workload_.act(plan_.acts[a].act, plan_.acts[a].dice);
        ++a;
      }
    }
    return violation;
  }

  bool all_ready() {
    for (size_t i = 0; i < rig_.size(); ++i) {
      if (!rig_.member(i).running() || !rig_.member(i).ready) return false;
    }
    return true;
  }

  // Nothing is wrong any more: everybody comes back, everything comes to an end, and all agree.
  std::string rest() {
    sites_.end();
    auth_changes_.stop();
    authorization_.stop();
    v2_.stop();
    nemesis_.heal();
    workload_.rest();
    std::string violation =
        wait("not everybody is ready", 60 * kSecond, [&] { return all_ready() && !nemesis_.at_work(); });
    if (!violation.empty()) return violation + " (" + nemesis_.refusal + ")";
    violation = wait("calls do not end", 10 * kSecond, [&] { return workload_.in_flight() == 0; });
    // The longest lease and its last renewal.
    if (violation.empty()) violation = run_to(rig_.time.now() + 12 * kSecond);
    if (!violation.empty()) return violation;
    int64_t revision = 0;
    for (size_t i = 0; i < rig_.size() && violation.empty(); ++i) violation = last_write(i, &revision);
    if (violation.empty()) {
      violation = wait("watches do not reach the end", 10 * kSecond,
                       [&] { return workload_.known() >= revision && workload_.watches_reached(revision); });
    }
    if (violation.empty()) violation = leases_ended();
    if (violation.empty()) violation = v2_is_intact();
    if (violation.empty()) violation = agreement();
    if (violation.empty()) violation = nothing_left();
    return violation;
  }

  std::string last_write(size_t member, int64_t* revision) {
    workload_.use_members({member});
    std::string violation;
    size_t number = 0;
    // A connection to an earlier life of the member may break when it is used.
    for (int resets = 0; resets < 2 && violation.empty();) {
      number = workload_.history.kv.size();
      workload_.act(Act::kPut, dice_.next());
      violation = wait("a write does not end", 10 * kSecond, [&] { return workload_.in_flight() == 0; });
      const KvRecord& tried = workload_.history.kv[number];
      const uint64_t limit = rig_.member(member).options.max_request_bytes;
      if (tried.request.success[0].value.size() > limit / 2 && tried.outcome == Outcome::kRefused) continue;
      if (tried.error != "connection reset by peer") break;
      ++resets;
    }
    const KvRecord& record = workload_.history.kv[number];
    if (violation.empty() && record.outcome != Outcome::kOk &&
        record.error != "etcdserver: requested lease not found")
      violation =
          "no liveness: n" + std::to_string(member) + " refuses a write when all is well: " + record.error;
    *revision = std::max(*revision, record.revision);
    return violation;
  }

  std::string leases_ended() {
    auto call = rig_.client().call(rig_.member(0).client_url, "/etcdserverpb.Lease/LeaseLeases",
                                   api::LeaseLeasesRequest(), 5 * kSecond);
    std::string violation = wait("leases are not listed", 10 * kSecond, [&] { return call->ended; });
    if (!violation.empty()) return violation;
    if (!call->ok()) return std::string("leases are not listed: ") + call->text;
    wire::Arena arena;
    auto response = call->reply<api::LeaseLeasesResponse>(arena);
    if (response.leases.empty()) return "";
    return std::string("lease ") + std::to_string(response.leases[0].ID) + " lives on, and nobody renews it";
  }

  std::string v2_is_intact() {
    v2_.read_all();
    const std::string violation =
        wait("v2 keys are not read", 10 * kSecond, [&] { return v2_.has_read_all(); });
    return violation.empty() ? v2_.verdict(!struck(Fault::kClockDrift, Fault::kClockStep)) : violation;
  }

  // The same contents and state everywhere.
  std::string agreement() {
    std::string violation = wait("members differ in what they have applied", 10 * kSecond, [&] {
      for (size_t i = 0; i < rig_.size(); ++i) {
        // What an engine swallowed has been found by now, and is perhaps still being replaced.
        if (!server(i).status().is_state_good()) return false;
        if (server(i).state().store().applied() != server(0).state().store().applied()) return false;
      }
      return true;
    });
    std::optional<uint32_t> hash;
    for (size_t i = 0; i < rig_.size() && violation.empty(); ++i) {
      auto call = rig_.client().call(rig_.member(i).client_url, "/etcdserverpb.Maintenance/HashKV",
                                     api::HashKVRequest(), 5 * kSecond);
      violation = wait("contents are not hashed", 10 * kSecond, [&] { return call->ended; });
      if (!violation.empty()) break;
      if (!call->ok()) return std::string("contents are not hashed: ") + call->text;
      wire::Arena arena;
      const uint32_t own = call->reply<api::HashKVResponse>(arena).hash;
      if (own != hash.value_or(own))
        violation = "n" + std::to_string(i) + " holds other contents than those before it";
      hash = own;
    }
    return violation;
  }

  // Whatever the members needed meanwhile they have given back.
  std::string nothing_left() {
    std::string left;
    const std::string violation = wait("", 10 * kSecond, [&] {
      left.clear();
      for (size_t i = 0; i < rig_.size() && left.empty(); ++i) {
        left = too_much_at_rest(rig_.member(i));
        if (!left.empty()) left = rig_.member(i).name + " holds " + left;
      }
      return left.empty();
    });
    return left.empty() ? violation : left;
  }

  std::string idle_without_clients() {
    rig_.client_machine().pause();
    disconnect_client(rig_, "client");
    rig_.time.run_until([&] { return held_without_clients(rig_).empty(); }, kIdleWithinNs);
    return held_without_clients(rig_);
  }

  server::Server& server(size_t i) { return static_cast<server::Server&>(*rig_.member(i).node); }

  struct Watched {
    uint64_t life = 0;
    raft::CoreSnapshot before;
    std::pair<uint64_t, uint64_t> state;  // applied index and hash
  };

  // Raft's invariants and the state's hash, of whoever has changed.
  std::string observe() {
    for (size_t i = 0; i < rig_.size(); ++i) {
      Watched& w = watched_[i];
      ClusterRig::Member& m = rig_.member(i);
      const bool its_event = rig_.time.last() == m.machine.get();
      if ((!its_event && m.starts == w.life) || !m.joined()) continue;
      if (m.starts != std::exchange(w.life, m.starts))
        w.before = raft::snapshot_of(*server(i).storage().raft);
      if (!its_event) continue;
      raft::RaftCore& core = *server(i).storage().raft;
      const raft::CoreSnapshot now = raft::snapshot_of(core);
      const bool same = now.last.index == w.before.last.index && now.commit == w.before.commit &&
                        now.hard_state.term == w.before.hard_state.term && now.role == w.before.role;
      std::string found = raft::check_delta(w.before, core);
      if (found.empty() && !same) found = invariants_.observe(core);
      if (found.empty())
        found =
            consensus_.observe(i, {m.starts, m.files.get(), damaged()}, core, server(i).state().membership);
      if (found.empty() && core.rebuilding() && !data_may_be_lost())
        found = "does not trust its own state, and nothing has damaged it";
      if (found.empty()) found = same_state(i, &w);
      if (found.empty()) found = too_much(m);
      if (found.empty()) found = server(i).hub().broken_invariant();
      if (!found.empty()) return m.name + ": " + found;
      w.before = now;
    }
    return "";
  }

  bool struck(Fault first, Fault last) const {
    const auto begin = nemesis_.struck.begin();
    return std::any_of(begin + static_cast<ptrdiff_t>(first), begin + static_cast<ptrdiff_t>(last) + 1,
                       [](uint64_t times) { return times != 0; });
  }
  bool damaged() const { return struck(Fault::kBitRot, Fault::kBitRot); }
  // Power cuts cost nobody what was synced.
  bool data_may_be_lost() const {
    return struck(Fault::kLogWriteError, Fault::kNoSpaceEngine) || struck(Fault::kReplace, Fault::kLies);
  }

  std::string same_state(size_t i, Watched* w) {
    // What an engine swallowed, or hid when it was opened, is missing; the members find out by themselves.
    if (rig_.member(i).lies.told != 0) return "";
    const mvcc::Store& store = server(i).state().store();
    const std::pair now(store.applied().value, store.state_hash());
    if (now == std::exchange(w->state, now)) return "";
    auto [at, fresh] = hashes_.try_emplace(now.first, now.second, i);
    if (fresh || at->second.first == store.state_hash()) return "";
    return std::string("another state than n") + std::to_string(at->second.second) + "'s at index " +
           std::to_string(store.applied().value);
  }

  Result report(std::string violation) {
    Result r;
    r.violation = std::move(violation);
    r.trace = rig_.time.trace().hash();
    r.virtual_ns = rig_.time.now();
    r.events = rig_.time.events();
    r.operations = workload_.history.operations;
    r.revisions = static_cast<uint64_t>(workload_.known());
    r.restarts = nemesis_.restarts;
    r.acts = acts_;
    r.faults = nemesis_.struck;
    r.sites = sites_.happened();
    r.sites.insert(authorization_.counts.begin(), authorization_.counts.end());
    r.sites.insert(v2_.counts.begin(), v2_.counts.end());
    for (const KvRecord& record : workload_.history.kv) {
      r.acknowledged += record.outcome == Outcome::kOk ? 1 : 0;
      r.unknown += record.outcome == Outcome::kUnknown || record.outcome == Outcome::kPending ? 1 : 0;
    }
    if (!r.violation.empty()) {
      for (size_t i = 0; i < rig_.size(); ++i) describe(i);
      for (const auto& [site, times] : r.sites)
        rig_.timeline.add("buggify", site + ": " + std::to_string(times));
      r.log = rig_.logs();
    }
    return r;
  }

  void describe(size_t i) {
    ClusterRig::Member& m = rig_.member(i);
    if (!m.joined()) return rig_.timeline.add(m.name, m.running() ? "has not joined" : "does not run");
    constexpr const char* kRoles[] = {"follower", "pre-candidate", "candidate", "leader"};
    const raft::RaftCore& core = *server(i).storage().raft;
    const raft::Counters& c = core.counters();
    std::string text = kRoles[static_cast<size_t>(core.role())];
    auto add = [&](const char* name, uint64_t value) {
      text += std::string(" ") + name + " " + std::to_string(value);
    };
    add("term", core.term().value);
    add("leader", core.leader().value);
    add("log", core.log().base().index.value);
    add("to", core.log().last().index.value);
    add("of term", core.log().last().term.value);
    add("durable", core.durable_index().value);
    add("commit", core.commit_index().value);
    add("applied", core.applied_index().value);
    add("revision", static_cast<uint64_t>(server(i).state().store().revision()));
    add("voters", core.config().voters.size());
    add("ready", m.ready);
    add("elections", c.elections_started);
    add("refused in lease", c.in_lease);
    add("stale", c.stale_term);
    add("unknown sender", c.unknown_sender);
    rig_.timeline.add(m.name, text);
  }

  const Plan& plan_;
  Sites sites_;
  test::Dice dice_;
  ClusterRig rig_;
  OwnClocks clocks_{&rig_.time};
  Nemesis nemesis_;
  Workload workload_;
  AuthChanges auth_changes_{&rig_, plan_.seed};
  Authorization authorization_{&rig_, plan_.seed};
  V2Load v2_{&rig_, plan_.seed};
  std::vector<Watched> watched_;
  raft::ClusterInvariants invariants_;
  Consensus consensus_;
  std::map<uint64_t, std::pair<uint64_t, size_t>> hashes_;  // by applied index: the hash, and whose
  std::array<uint64_t, kActs> acts_{};
};

}  // namespace

Result run(const Plan& plan, History* history) {
  Simulation simulation(plan);
  Result result = simulation.run();
  if (history != nullptr) *history = simulation.history();
  return result;
}

}  // namespace quorate::sim
