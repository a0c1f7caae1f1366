// Whole clusters under faults: one seed is one run. The oracle is tested by lying to it.
//   QUORATE_SEED        the first seed
//   QUORATE_SIM_SEEDS   how many (28; 20 under a sanitizer; 5,000 in a soak run)
#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>
#include <numeric>
#include <set>

#include "check.h"
#include "report.h"
#include "seeds.h"

namespace quorate::sim {
namespace {

// Distribution of a run: 60 virtual seconds with 17 operations a second (32 % puts, 20 % transactions of up
// to 4 operations, 25 % ranges, 8 % deletes, the rest compactions, leases, watches, alarms and hashes) and a
// fault every 1.5 to 5 seconds; then everything is healed. Seven runs in ten have 3 members, two have 5, one
// has 1. Every 100th seed, from 20 on, runs twice and must do the same.
TEST(Sim, NoSeedBreaksAPromise) {
  std::vector<uint64_t> all = seeds(25, 20, 5000);
  // The first that find mutants 63 and 21, and one in which a drifted clock sets a v2 key's expiry.
  if (all.size() == 25 && all[0] == 1) all.insert(all.end(), {33, 50, 900969});
  auto seed = all.begin();
  bool twin = false;
  std::map<uint64_t, uint64_t> traces;
  Ledger ledger;
  auto next = [&]() -> std::optional<Plan> {
    if (seed == all.end() || ledger.failed.size() >= 10) return std::nullopt;
    if (*seed % 100 == 20 && !std::exchange(twin, !twin)) return make_plan(*seed);
    return make_plan(*seed++);
  };
  run_all(next, [&](const Finished& f) {
    ledger.add(f);
    auto [other, fresh] = traces.emplace(f.plan.seed, f.result.trace);
    EXPECT_EQ(other->second, f.result.trace) << "seed " << f.plan.seed << " is not always the same run";
    const uint64_t faults = std::accumulate(f.result.faults.begin(), f.result.faults.end(), uint64_t{0});
    EXPECT_GE(faults * 10 * kSecond, f.result.virtual_ns) << one_line(f);
    EXPECT_GE(f.result.operations * kSecond, 10 * f.result.virtual_ns) << one_line(f);
    if (!f.result.violation.empty()) ADD_FAILURE() << explain(f, "build/sim", 0);
  });
  std::printf("%s", ledger.text().c_str());
  const std::vector<std::string> sites = all_sites();
  EXPECT_GE(sites.size(), 40u);
  EXPECT_EQ(std::set(sites.begin(), sites.end()).size(), sites.size()) << "two sites have one name";
  if (all.size() < 500) return;
  for (const auto& [name, count] : ledger.counts) EXPECT_GT(count, 0u) << name << " never happens";
  for (const std::string what : {"site auth: served", "site auth: denied"}) {
    EXPECT_GT(ledger.counts[what], 0u) << what;
    EXPECT_GT(ledger.counts[what + " at a member that cannot follow"], 0u) << what;
  }
  for (const char* what :
       {"site auth: watched", "site v2: wrote", "site v2: read", "site v2: compare failed"})
    EXPECT_GT(ledger.counts[what], 0u) << what;
  for (const std::string& site : sites)
    EXPECT_GT(ledger.counts["site " + site], 0u) << site << " never happens";
}

}  // namespace
}  // namespace quorate::sim
