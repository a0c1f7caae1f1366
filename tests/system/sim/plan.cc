#include "plan.h"

#include <algorithm>
#include <iterator>

namespace quorate::sim {

using test::Dice;

namespace {

// How often each act is drawn, of a thousand.
constexpr uint32_t kWeights[kActs] = {320, 200, 170, 50, 30, 80, 15, 35, 10, 45, 35, 4, 6};

// A cluster of one has no network between members.
bool needs_peers(Fault fault) {
  if (fault == Fault::kBitRot) return false;
  return (fault >= Fault::kIsolate && fault <= Fault::kFlap) || fault >= Fault::kMoveLeader;
}

uint64_t lasts(Fault fault, Dice& dice) {
  switch (fault) {
    case Fault::kPause:
      return dice.between(10, 900) * kMillisecond;
    case Fault::kLongPause:
    case Fault::kStalledDisk:
      return dice.heavy(1000, 4) * kMillisecond;
    case Fault::kKill:
    case Fault::kKillAll:
    case Fault::kStop:
    case Fault::kPowerCut:
    case Fault::kPowerCutAll:
    case Fault::kPowerCutInWrite:
    case Fault::kCrashLoop:
      return dice.heavy(30, 8) * kMillisecond;  // until it is started again
    default:
      return dice.heavy(500, 5) * kMillisecond;
  }
}

}  // namespace

const char* name_of(Fault fault) {
  constexpr const char* kNames[] = {"kill",
                                    "kill all",
                                    "stop",
                                    "pause",
                                    "long pause",
                                    "crash loop",
                                    "slow cpu",
                                    "helper stalls",
                                    "power cut",
                                    "power cut of all",
                                    "power cut in a write",
                                    "slow disk",
                                    "stalled disk",
                                    "log write error",
                                    "log sync error",
                                    "engine error",
                                    "read error",
                                    "no space",
                                    "no space for the engine",
                                    "isolate",
                                    "isolate in",
                                    "isolate out",
                                    "split",
                                    "ring",
                                    "bridge",
                                    "depose",
                                    "flap",
                                    "loss",
                                    "delay",
                                    "narrow",
                                    "cuts",
                                    "resets",
                                    "bit flips",
                                    "fragments",
                                    "clients cut",
                                    "clock drift",
                                    "clock step",
                                    "move leader",
                                    "replace",
                                    "lost disk",
                                    "old disk",
                                    "bit rot",
                                    "lies",
                                    "large packets lost",
                                    "reorder",
                                    "duplicate",
                                    "old copy"};
  static_assert(std::size(kNames) == kFaults);
  return kNames[static_cast<size_t>(fault)];
}

namespace {

// So many that a run which takes a minute more to heal still has one in ten seconds.
constexpr size_t kLeastFaults = 12;

void insert(Plan* plan, const PlannedFault& fault) {
  const auto later = [](uint64_t when, const PlannedFault& f) { return when < f.at_ns; };
  plan->faults.insert(std::upper_bound(plan->faults.begin(), plan->faults.end(), fault.at_ns, later), fault);
}

void draw_fault(Plan* plan, uint64_t at, Dice& dice) {
  const auto fault = static_cast<Fault>(dice.below(static_cast<uint64_t>(Fault::kLargeLost)));
  const uint64_t detail = dice.next();
  const uint64_t length = lasts(fault, dice);
  if (plan->members > 1 || !needs_peers(fault)) insert(plan, {at, length, fault, detail});
}

void draw_later_faults(Plan* plan) {
  Dice dice(plan->seed ^ 0x6c6172676573);
  for (Fault fault : {Fault::kLargeLost, Fault::kReorder, Fault::kDuplicate}) {
    if (plan->members == 1 || !dice.chance(250'000)) continue;
    const uint64_t at = dice.below(plan->length_ns);
    insert(plan, {at, dice.between(1, 30) * kSecond, fault, dice.next()});
  }
  while (plan->faults.size() < kLeastFaults) draw_fault(plan, dice.below(plan->length_ns), dice);
  while (plan->members > 1 && dice.chance(400'000)) {
    const uint64_t at = dice.below(plan->length_ns);
    insert(plan, {at, dice.heavy(100, 8) * kMillisecond, Fault::kOldCopy, dice.next()});
  }
}

}  // namespace

Plan make_plan(uint64_t seed, size_t members) {
  Dice dice(seed);
  Plan plan;
  plan.seed = seed;
  const uint64_t shape = dice.below(10);
  plan.members = members != 0 ? members : shape == 0 ? 1 : shape < 8 ? 3 : 5;
  plan.transport = dice.chance(700'000) ? "grpc" : "tcp";
  // Most acts fall into bursts: what happens together is what breaks things.
  for (uint64_t at = 0; at < plan.length_ns;) {
    at += dice.chance(500'000) ? dice.below(3 * kMillisecond) : dice.below(225 * kMillisecond);
    uint64_t draw = dice.below(1000);
    uint32_t act = 0;
    while (draw >= kWeights[act]) draw -= kWeights[act++];
    plan.acts.push_back({at, static_cast<Act>(act), dice.next()});
  }
  // Some runs are calm, some are not; and faults, too, come together at times.
  const uint64_t pause = dice.heavy(1500, 3) * kMillisecond;
  for (uint64_t at = dice.below(pause); at < plan.length_ns;
       at += dice.below(dice.chance(250'000) ? 300 * kMillisecond : 2 * pause)) {
    draw_fault(&plan, at, dice);
  }
  draw_later_faults(&plan);
  return plan;
}

}  // namespace quorate::sim
