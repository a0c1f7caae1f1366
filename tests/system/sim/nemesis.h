// Does to a cluster what a plan says, and undoes it; starts again what has ended, as an init system would.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "operator.h"
#include "plan.h"
#include "support/cluster_rig.h"

namespace quorate::sim {

class Nemesis {
 public:
  Nemesis(test::ClusterRig* rig, uint64_t seed);

  void strike(const PlannedFault& fault);
  // After every event: ends processes that asked for it or whose power failed.
  void look_after();
  // Nothing is wrong any more, and everybody is started.
  void heal();
  bool at_work() const { return operator_.busy(); }

  std::array<uint64_t, kFaults> struck{};
  uint64_t restarts = 0;
  double fastest_clock = 1.0;
  std::string refusal;  // why a member did not start, the last time

 private:
  // It has found nothing to strike, and does not count.
  void spare(Fault fault) { --struck[static_cast<size_t>(fault)]; }
  using Undo = std::function<void()>;
  size_t one(test::Dice& dice);
  test::ClusterRig::Member& pick(test::Dice& dice) { return rig_->member(one(dice)); }
  void after(uint64_t ns, Undo undo);
  // How often each other member has been started; 0: it does not run, or is about to end.
  std::vector<uint64_t> starts_but(size_t member);
  void end(size_t member, bool power, uint64_t seed);
  void start_later(size_t member, uint64_t ns);
  void start(size_t member);
  void crash(const PlannedFault& fault, test::Dice& dice);
  void disk(const PlannedFault& fault, test::Dice& dice);
  void network(const PlannedFault& fault, test::Dice& dice);
  void lose_large(const PlannedFault& fault, test::Dice& dice);
  void partition(const PlannedFault& fault, test::Dice& dice);
  void flap(size_t a, size_t b, uint64_t period, uint64_t times);
  void depose(uint64_t period, uint64_t times);
  void restore_later(size_t i, uint64_t ns);
  void destroy(const PlannedFault& fault, test::Dice& dice);
  void rot(test::ClusterRig::Member& member, test::Dice& dice);
  void rot_alone(const PlannedFault& fault);
  void move_leader(test::Dice& dice);
  void block(size_t from, size_t to, uint64_t for_ns);

  test::ClusterRig* const rig_;
  test::Dice dice_;
  test::Machine director_;  // its loop is where things happen that belong to no machine
  Operator operator_;
  // Whose data may be lost or wrong. The others, a majority, keep all that was ever acknowledged.
  std::vector<size_t> victims_;
  std::vector<bool> armed_;         // the power fails in a write
  std::vector<uint64_t> draining_;  // the life in which it was told to end
  std::vector<bool> starting_;      // a start is planned
  Undo mend_;                       // for a member that does not start
  bool healed_ = false;
  uint64_t under_way_ = 0;      // faults that have not ended
  uint64_t calm_until_ns_ = 0;  // no new ones before
};

}  // namespace quorate::sim
