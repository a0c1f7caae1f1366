#include "hunt.h"

#include <sys/resource.h>

#include <cstdio>
#include <fstream>
#include <optional>

#include "runner.h"
#include "support/mutant.h"

namespace quorate::sim {

namespace {

// A planted bug may make a run endless. Sound ones take a second or two.
constexpr rlim_t kSecondsOfRun = 60;
constexpr rlim_t kBytesOfRun = rlim_t{4} << 30;

void limit(int resource, rlim_t most) {
  const rlimit both{most, most};
  (void)setrlimit(resource, &both);
}

// The violation that there is without the planted bug.
std::string run_without(const Plan& plan) {
  const uint32_t mutant = test::planted_mutant();
  test::plant_mutant(0);
  std::string violation = run_apart(plan).violation;
  test::plant_mutant(mutant);
  return violation;
}

std::string first_line(const std::string& text) { return text.substr(0, text.find('\n')); }

}  // namespace

int hunt(const Hunt& h) {
  // Of each process: this one does little but wait for the runs, which inherit it.
  limit(RLIMIT_CPU, kSecondsOfRun);
  limit(RLIMIT_AS, kBytesOfRun);
  uint64_t next = h.first, tried = 0;
  double seconds = 0;
  std::optional<Finished> found;
  run_all(
      [&]() -> std::optional<Plan> {
        if (found || next == h.first + h.seeds) return std::nullopt;
        return make_plan(next++);
      },
      [&](const Finished& f) {
        ++tried;
        seconds += f.seconds;
        if (f.result.violation.empty() || (found && found->plan.seed < f.plan.seed)) return;
        found = f;
      },
      h.jobs);
  std::printf("seeds %lu\nseconds %.1f\n", tried, seconds);
  if (!found) return 1;
  std::printf("seed %lu\nviolation %s\n", found->plan.seed, first_line(found->result.violation).c_str());
  std::fflush(stdout);
  if (const std::string without = run_without(found->plan); !without.empty())
    return std::printf("without %s\n", first_line(without).c_str()), 3;
  if (h.shrink <= 0) return 0;
  // What fails without the bug, too, is so rare that looking at the end is enough.
  auto fails = [](const Plan& less) { return !run_apart(less).violation.empty(); };
  Plan plan = shrink(found->plan, fails, h.shrink);
  if (!run_without(plan).empty())
    plan = shrink(
        found->plan, [&](const Plan& less) { return fails(less) && run_without(less).empty(); }, h.shrink);
  std::printf("members %zu\noperations %zu\nfaults %zu\nleft %s\n", plan.members, plan.acts.size(),
              plan.faults.size(), first_line(run_apart(plan).violation).c_str());
  if (!h.plan.empty()) std::ofstream(h.plan) << to_text(plan);
  return 0;
}

}  // namespace quorate::sim
