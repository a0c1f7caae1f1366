// The tests, or by the first flag one of these; ./dev sim calls them:
//   --forever [--minutes=N] [--ledger=FILE]   new seeds until told to stop (Ctrl-C), counted in a ledger;
//                                             first those again that broke a promise
//   --seed=N | --plan=FILE                    one run; what happened lies in a log file
//   --hunt=SEEDS [--keep=FILE]                until one fails (hunt.h), for ./dev mutants
// Both: --shrink=SECONDS cuts a failing run down, --members=N, --jobs=N.
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <set>
#include <sstream>

#include "hunt.h"
#include "report.h"
#include "support/case_selection.h"
#include "support/mutant.h"

namespace quorate::sim {
namespace {

std::atomic<bool> stop{false};

struct Flags {
  std::string seed, plan, keep;
  uint64_t hunt = 0;
  std::string ledger = "build/sim/ledger";
  double minutes = 0;
  double shrink = 60;
  size_t members = 0;
  unsigned jobs = 0;

  bool take(std::string_view flag) {
    const size_t equals = std::min(flag.find('='), flag.size());
    const std::string_view name = flag.substr(0, equals);
    const std::string value(flag.substr(std::min(equals + 1, flag.size())));
    if (name == "--forever") return true;
    if (name == "--seed")
      seed = value;
    else if (name == "--plan")
      plan = value;
    else if (name == "--hunt")
      hunt = std::strtoull(value.c_str(), nullptr, 10);
    else if (name == "--keep")
      keep = value;
    else if (name == "--ledger")
      ledger = value;
    else if (name == "--minutes")
      minutes = std::atof(value.c_str());
    else if (name == "--shrink")
      shrink = std::atof(value.c_str());
    else if (name == "--members")
      members = std::strtoull(value.c_str(), nullptr, 10);
    else if (name == "--jobs")
      jobs = static_cast<unsigned>(std::strtoul(value.c_str(), nullptr, 10));
    else
      return false;
    return true;
  }
};

std::string directory_of(const std::string& ledger) {
  return ledger.find('/') == std::string::npos ? "." : ledger.substr(0, ledger.rfind('/'));
}

int run_one(const Flags& flags) {
  std::optional<Plan> plan;
  if (!flags.plan.empty()) {
    std::ostringstream text;
    text << std::ifstream(flags.plan).rdbuf();
    plan = from_text(text.str());
    if (!plan) return std::fprintf(stderr, "%s is no plan\n", flags.plan.c_str()), 2;
  } else if (flags.seed.find_first_not_of("0123456789") != std::string::npos) {
    return std::fprintf(stderr, "--seed: '%s' is no number\n", flags.seed.c_str()), 2;
  } else {
    plan = make_plan(std::strtoull(flags.seed.c_str(), nullptr, 10), flags.members);
  }
  bool failed = false, taken = false;
  run_all([&] { return std::exchange(taken, true) ? std::nullopt : plan; },
          [&](const Finished& f) {
            std::puts(one_line(f).c_str());
            failed = !f.result.violation.empty();
            if (failed) std::fputs(explain(f, directory_of(flags.ledger), flags.shrink).c_str(), stdout);
          });
  return failed ? 1 : 0;
}

int run_forever(const Flags& flags) {
  Ledger ledger;
  if (!ledger.load(flags.ledger)) return std::fprintf(stderr, "%s is no ledger\n", flags.ledger.c_str()), 2;
  using Clock = std::chrono::steady_clock;
  const auto began = Clock::now();
  auto saved = began;
  // What broke a promise before comes first: it may have been mended.
  std::vector<uint64_t> again = ledger.failed;
  const std::set<uint64_t> known(again.begin(), again.end());
  ledger.note_build();
  auto passed = [&] { return std::chrono::duration<double>(Clock::now() - began).count(); };
  run_all(
      [&]() -> std::optional<Plan> {
        if (stop || (flags.minutes > 0 && passed() > 60 * flags.minutes)) return std::nullopt;
        if (!again.empty()) {
          const uint64_t seed = again.back();
          again.pop_back();
          return make_plan(seed, flags.members);
        }
        return make_plan(ledger.next_seed++, flags.members);
      },
      [&](const Finished& f) {
        const bool repeated = known.count(f.plan.seed) != 0;
        repeated ? ledger.add_again(f) : ledger.add(f);
        if (repeated && f.result.violation.empty())
          std::printf("seed %lu broke a promise before, and holds now\n", f.plan.seed);
        if (!f.result.violation.empty()) {
          std::puts(one_line(f).c_str());
          std::fputs(explain(f, directory_of(flags.ledger), flags.shrink).c_str(), stdout);
          std::fflush(stdout);
        }
        if (Clock::now() - saved < std::chrono::seconds(10)) return;
        saved = Clock::now();
        ledger.save(flags.ledger);
      },
      flags.jobs);
  ledger.save(flags.ledger);
  std::fputs(ledger.text().c_str(), stdout);
  return ledger.failed.empty() ? 0 : 1;
}

}  // namespace
}  // namespace quorate::sim

int main(int argc, char** argv) {
  quorate::test::plant_mutant();
  quorate::sim::Flags flags;
  bool tool = false;
  for (int i = 1; i < argc; ++i) tool = flags.take(argv[i]) || tool;
  if (!tool) {
    testing::InitGoogleTest(&argc, argv);
    quorate::test::select_cases(argc, argv);
    return RUN_ALL_TESTS();
  }
  for (int signal : {SIGINT, SIGTERM}) std::signal(signal, [](int) { quorate::sim::stop = true; });
  if (flags.hunt != 0)
    return quorate::sim::hunt(
        {.seeds = flags.hunt, .shrink = flags.shrink, .jobs = flags.jobs, .plan = flags.keep});
  return flags.seed.empty() && flags.plan.empty() ? run_forever(flags) : run_one(flags);
}
