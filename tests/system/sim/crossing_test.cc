// Every pair of a heavy operation and a bad condition, on a leader and on a follower; see crossing.h.
// Consecutive seeds go through all pairs. Each draws the moment, and half of them a second condition.
// They also draw whether the conditions end early, and how many clients run the operation.
#include <gtest/gtest.h>

#include "system/sim/crossing.h"
#include "system/sim/crossing_bystander.h"
#include "system/sim/resources.h"
#include "system/sim/seeds.h"

namespace quorate::sim::crossing {
namespace {

uint64_t pairs() { return operations().size() * conditions().size() * 2; }

class Crossing {
 public:
  explicit Crossing(uint64_t seed)
      : s_(seed),
        operation_(operations()[seed / 2 / conditions().size() % operations().size()]),
        conditions_{&conditions()[seed / 2 % conditions().size()]},
        on_leader_(seed % 2 == 0) {
    s_.heals_early = s_.dice.chance(400'000);
    const Condition& second = conditions()[s_.dice.below(conditions().size())];
    if (s_.dice.chance(500'000) && &second != conditions_[0]) conditions_.push_back(&second);
    if (operation_.is_concurrent)
      clients_ = std::array<size_t, 3>{1, kFewClients, kManyClients}[s_.dice.below(3)];
  }
  ~Crossing() { s_.is_over = true; }

  // What went wrong first, with the log. Empty: nothing.
  std::string run() {
    for (const auto step : {&Crossing::set_up, &Crossing::cross, &Crossing::restart, &Crossing::recover,
                            &Crossing::leave, &Crossing::check_data}) {
      if (s_.problem.empty()) (this->*step)();
    }
    return s_.problem;
  }
  std::string name() const {
    std::string name = std::string(operation_.name) + (on_leader_ ? " on a leader" : " on a follower");
    for (const Condition* condition : conditions_) name += std::string(", with ") + condition->name;
    return name + (s_.heals_early ? ", healed early" : "") + ", by " + std::to_string(clients_) + " clients";
  }
  std::string logs() const { return s_.rig.logs(); }

 private:
  template <typename Done>
  bool run_until(Done done, uint64_t timeout_ns) {
    return s_.rig.time.run_until(
        [&] {
          for (size_t i = 0; i < s_.up_since_ns.size(); ++i) {
            const test::ClusterRig::Member& member = s_.rig.member(i);
            if (!member.fatal.empty()) s_.fail("a member has failed: " + member.fatal);
            if (s_.up_since_ns[i] == UINT64_MAX && member.running() && member.serving)
              s_.up_since_ns[i] = s_.rig.time.now();
          }
          return !s_.problem.empty() || done();
        },
        timeout_ns);
  }
  void run_for(uint64_t ns) {
    run_until([] { return false; }, ns);
  }

  void set_up() {
    press_site("server: a large entry pauses after a few keys", 1'000'000);
    for (size_t i = 0; i < s_.rig.size(); ++i) {
      test::ClusterRig::Member& member = s_.rig.member(i);
      member.options.apply_slice_keys = s_.dice.between(5, 20);
      member.options.compaction_batch_limit = 20;
      member.options.index_records = s_.dice.chance(500'000);
      member.options.cache_bytes = s_.dice.chance(500'000) ? 0 : 64 << 20;
      member.buffers = {};
      member.client_limits.keepalive_interval_ns = 0;
    }
    for (const Condition* condition : conditions_) {
      if (condition->configure != nullptr) condition->configure(s_);
      s_.may_pause = s_.may_pause || condition->may_pause;
    }
    add_clients();
    s_.rig.start_all();
    if (!s_.rig.run_until_ready(30 * kSec)) return s_.fail("the cluster did not start");
    const size_t leader = on_leader_ ? Scene::kSick : 1 + s_.dice.below(2);
    s_.must(s_.rig.leader(), "Maintenance/MoveLeader",
            api::MoveLeaderRequest{.targetID = s_.rig.member(leader).node->member_id()});
    s_.must(1, "Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = 3600, .ID = kDataLease});
    for (int round = 0; round < 2; ++round) s_.write_data(1);
    for (size_t member : {Scene::kSick, size_t{1}})
      bystanders_.emplace_back(s_, member, operation_.is_large_entry);
    s_.bystander_client = &bystanders_.front().client();
    // Until the engine has synced, memory serves every read.
    const bool reads_engine = s_.sick().options.cache_bytes == 0;
    if (reads_engine) run_for(11 * kSec);
    if (operation_.prepare != nullptr) operation_.prepare(s_);
    // Otherwise a condition could end before they have connected.
    for (size_t i = 0; clients_ > 1 && i < clients_; ++i)
      s_.call(*s_.clients[i], Scene::kSick, "Maintenance/Status", api::StatusRequest(),
              [](test::RemoteCall&) {});
    for (Bystander& bystander : bystanders_) bystander.start();
    run_for(kSec);
    if (reads_engine && s_.sick().running() &&
        s_.replica(Scene::kSick).env().metrics->store.cache_misses == 0)
      s_.fail("the bystander's lists have not missed the cache");
  }

  // Few clients read megabytes each. Many read less, so that a run stays short.
  void add_clients() {
    if (clients_ == 1) return s_.clients.push_back(&s_.rig.client());
    allow_large_values(s_);
    if (clients_ == kFewClients) s_.value_bytes = 1500;
    if (s_.heals_early) s_.large_values = 3;
    plugin::TransportLimits limits = test::ClusterRig::peer_limits();
    limits.keepalive_interval_ns = limits.keepalive_timeout_ns = limits.handshake_timeout_ns = 60 * kSec;
    while (s_.clients.size() < clients_)
      s_.clients.push_back(
          &s_.rig.add_client(client_name(s_.clients.size()), limits, plugin::ListenerRole::kClient));
  }
  static std::string client_name(size_t i) { return "client" + std::to_string(i); }

  // A condition begins some seconds before the operation, or some events into it.
  void cross() {
    std::vector<const Condition*> later;
    for (const Condition* condition : conditions_) {
      if (s_.dice.chance(s_.heals_early ? 200'000 : 500'000)) {
        later.push_back(condition);
        continue;
      }
      begin(*condition);
      run_for(s_.dice.heavy(10 * kMs, 7));
    }
    if (s_.heals_early) run_until([&] { return proxies(); }, 5 * kSec);
    s_.rig.timeline.add("client", operation_.name);
    s_.slow_reads_since_ns = s_.rig.time.now();
    for (size_t i = 0; i < clients_; ++i) operation_.start(s_, i);
    for (const Condition* condition : later) {
      run_some_events();
      begin(*condition);
    }
    if (s_.heals_early) heal_early();
    run_for(5 * kSec);
    // With these budgets, the engine syncs for every few keys. A hash also reads what the bystanders write
    // meanwhile.
    const uint64_t limit_ns =
        120 * kSec + 200 * s_.slow_sync_ns + (clients_ - 1) * 8 * kDataKeys * s_.slow_read_ns;
    if (!run_until([&] { return s_.ended_operations == clients_; }, limit_ns))
      s_.fail("the operation does not end");
    await_rounds();
  }
  bool proxies() {
    return s_.sick().running() && s_.replica(Scene::kSick).replication().member_health->must_proxy();
  }
  void run_some_events() {
    const uint64_t event = s_.rig.time.events() + s_.dice.heavy(20, 6);
    run_until([&] { return s_.rig.time.events() >= event; }, kSec);
  }
  // A member notices its recovery only after seconds. The clients pause until then, or most operations would
  // be over.
  void heal_early() {
    run_some_events();
    s_.rig.timeline.add(s_.sick().name, "is healed");
    heal(s_);
    for (size_t i = 0; i < clients_; ++i) s_.rig.net.block(s_.sick().name, client_name(i));
    run_until([&] { return !proxies(); }, 20 * kSec);
    // The member finds all of them ready at once.
    s_.sick().machine->pause();
    s_.rig.net.unblock_all();
    run_for(20 * kMs);
    s_.sick().machine->resume();
  }
  void begin(const Condition& condition) {
    s_.rig.timeline.add(s_.sick().name, condition.name);
    if (condition.begin != nullptr) condition.begin(s_);
  }
  void await_rounds() {
    for (Bystander& bystander : bystanders_) {
      const uint64_t rounds = bystander.rounds() + 2;
      if (!run_until([&] { return bystander.rounds() >= rounds; }, 90 * kSec))
        s_.fail("a bystander is not served");
    }
  }

  // The conditions still hold. If they do not, the process stays, and shows what it has leaked.
  void restart() {
    if (s_.heals_early) return;
    s_.may_pause = true;
    s_.interrupt(Scene::kSick, s_.dice.chance(500'000));
    await_rounds();
  }

  void recover() {
    heal(s_);
    for (Bystander& bystander : bystanders_) bystander.stop();
    const auto agree = [&] {
      for (size_t i = 0; i < s_.rig.size(); ++i) {
        if (!s_.rig.member(i).ready || !s_.replica(i).status().is_state_good() ||
            s_.replica(i).state().store().engine_state() != mvcc::EngineState::kHealthy ||
            s_.replica(i).state().store().state_hash() != s_.replica(1).state().store().state_hash())
          return false;
      }
      return std::ranges::all_of(bystanders_, &Bystander::is_idle);
    };
    if (!run_until(agree, 120 * kSec)) s_.fail("the members do not agree, or a call hangs");
  }

  void leave() {
    s_.is_over = true;
    for (const char* name : {"client", "bystander0", "bystander1"}) disconnect_client(s_.rig, name);
    for (size_t i = 0; i < clients_; ++i) disconnect_client(s_.rig, client_name(i));
    if (!run_until([&] { return held_without_clients(s_.rig).empty(); }, kIdleWithinNs))
      s_.fail(held_without_clients(s_.rig));
  }

  // A start reads all that the engine holds, and would repair what is wrong with it.
  void check_data() {
    const uint64_t repairs = s_.replica(Scene::kSick).env().metrics->repairs;
    s_.interrupt(Scene::kSick, true);
    if (s_.problem.empty() && (repairs != 0 || !s_.replica(Scene::kSick).status().is_state_good()))
      s_.fail("the member's data is damaged");
  }

  std::deque<Bystander> bystanders_;  // before the scene, whose calls refer to them
  Scene s_;
  const Operation& operation_;
  std::vector<const Condition*> conditions_;
  const bool on_leader_;
  size_t clients_ = 1;
};

TEST(Crossing, EveryOperationMeetsEveryCondition) {
  int failures = 0;
  std::vector<uint64_t> sample = seeds(pairs(), pairs() / 4);
  // By default each operation meets each condition once: alternately on a leader and on a follower.
  if (sample.size() == pairs() && std::getenv("QUORATE_SIM_SEEDS") == nullptr &&
      std::getenv("QUORATE_SEED") == nullptr)
    std::erase_if(sample, [](uint64_t seed) { return seed / 2 % 2 != seed % 2; });
  for (const uint64_t seed : sample) {
    Crossing crossing(seed);
    const std::string problem = crossing.run();
    if (problem.empty()) continue;
    ADD_FAILURE() << "QUORATE_SEED=" << seed << ": " << crossing.name() << ": " << problem << "\n"
                  << (++failures == 1 ? crossing.logs() : "");
  }
}

}  // namespace
}  // namespace quorate::sim::crossing
