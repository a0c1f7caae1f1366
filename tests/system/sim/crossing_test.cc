// Every pair of a heavy operation and a bad condition, on a leader and on a follower; see crossing.h.
// Consecutive seeds go through all pairs. Each draws the moment, and half of them a second condition.
#include <gtest/gtest.h>

#include "system/sim/crossing.h"
#include "system/sim/crossing_bystander.h"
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
    const Condition& second = conditions()[s_.dice.below(conditions().size())];
    if (s_.dice.chance(500'000) && &second != conditions_[0]) conditions_.push_back(&second);
  }
  ~Crossing() { s_.is_over = true; }

  // What went wrong first, with the log. Empty: nothing.
  std::string run() {
    for (const auto step : {&Crossing::set_up, &Crossing::cross, &Crossing::restart, &Crossing::recover}) {
      if (s_.problem.empty()) (this->*step)();
    }
    return s_.problem;
  }
  std::string name() const {
    std::string name = std::string(operation_.name) + (on_leader_ ? " on a leader" : " on a follower");
    for (const Condition* condition : conditions_) name += std::string(", with ") + condition->name;
    return name;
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
    }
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
    if (operation_.prepare != nullptr) operation_.prepare(s_);
    for (Bystander& bystander : bystanders_) bystander.start();
    run_for(kSec);
  }

  // A condition begins up to two seconds before the operation, or some events into it.
  void cross() {
    std::vector<const Condition*> later;
    for (const Condition* condition : conditions_) {
      if (s_.dice.chance(500'000)) {
        later.push_back(condition);
        continue;
      }
      begin(*condition);
      run_for(s_.dice.heavy(10 * kMs, 7));
    }
    s_.rig.timeline.add("client", operation_.name);
    operation_.start(s_);
    for (const Condition* condition : later) {
      const uint64_t event = s_.rig.time.events() + s_.dice.heavy(20, 6);
      run_until([&] { return s_.rig.time.events() >= event; }, kSec);
      begin(*condition);
    }
    run_for(5 * kSec);
    // With these budgets, the engine syncs for every few keys.
    if (!run_until([&] { return s_.operation_has_ended; }, 120 * kSec + 200 * s_.slow_sync_ns))
      s_.fail("the operation does not end");
    await_rounds();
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

  // The conditions still hold.
  void restart() {
    s_.interrupt(Scene::kSick, s_.dice.chance(500'000));
    await_rounds();
  }

  void recover() {
    heal(s_);
    for (Bystander& bystander : bystanders_) bystander.stop();
    const auto agree = [&] {
      for (size_t i = 0; i < s_.rig.size(); ++i) {
        if (!s_.rig.member(i).ready || !s_.replica(i).state_is_good() ||
            s_.replica(i).store->engine_state() != mvcc::EngineState::kHealthy ||
            s_.replica(i).store->state_hash() != s_.replica(1).store->state_hash())
          return false;
      }
      return std::ranges::all_of(bystanders_, &Bystander::is_idle);
    };
    if (!run_until(agree, 120 * kSec)) return s_.fail("the members do not agree, or a call hangs");
    // A start reads all that the engine holds, and would repair what is wrong with it.
    const uint64_t repairs = s_.replica(Scene::kSick).metrics->repairs;
    s_.interrupt(Scene::kSick, true);
    if (s_.problem.empty() && (repairs != 0 || !s_.replica(Scene::kSick).state_is_good()))
      s_.fail("the member's data is damaged");
  }

  std::deque<Bystander> bystanders_;  // before the scene, whose calls refer to them
  Scene s_;
  const Operation& operation_;
  std::vector<const Condition*> conditions_;
  const bool on_leader_;
};

TEST(Crossing, EveryOperationMeetsEveryCondition) {
  int failures = 0;
  for (const uint64_t seed : seeds(pairs(), pairs() / 4)) {
    Crossing crossing(seed);
    const std::string problem = crossing.run();
    if (problem.empty()) continue;
    ADD_FAILURE() << "QUORATE_SEED=" << seed << ": " << crossing.name() << ": " << problem << "\n"
                  << (++failures == 1 ? crossing.logs() : "");
  }
}

}  // namespace
}  // namespace quorate::sim::crossing
