// Each heavy operation under each bad condition, at a leader and at a follower, on this build and on the
// release in QUORATE_OLD_BUILD. Only scripts/soak.d/48-pairs runs these cases.
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <set>
#include <sstream>

#include "support/cluster/rounds.h"
#include "system/bystander/pairs.h"
#include "system/bystander/run.h"

namespace quorate::test::bystander {
namespace {

struct Pair {
  Disturbance operation;
  BadCondition condition;

  std::string name() const {
    return operation.name + "__" + condition.disturbance.name +
           (operation.at_follower ? "__follower" : "__leader");
  }
};

std::ostream& operator<<(std::ostream& out, const Pair& pair) { return out << pair.name(); }

std::vector<Pair> all_pairs() {
  std::vector<Pair> pairs;
  for (Disturbance operation : heavy_operations()) {
    for (const BadCondition& condition : bad_conditions()) {
      for (const bool at_follower : {false, true}) {
        operation.at_follower = at_follower;
        pairs.push_back({operation, condition});
      }
    }
  }
  return pairs;
}

// Where a release is known to pause for too long, a comparison with it shows nothing. Writes that are
// under way wait for the delete (docs/reference/failures.md).
Millis max_read_wait(const Pair& pair) {
  return pair.name().starts_with("large_delete__slow_engine__") ? Millis(5000) : Millis::max();
}

// The other errors are wrong results and hangs.
bool is_failed_call(const std::string& error) {
  return error.ends_with("Request]") || error.starts_with("stream ended");
}

bool is_operation(const TaskStats& task) { return task.name != BadCondition::kTask && task.name != kRunTask; }

// What is compared of one run.
struct Summary {
  explicit Summary(const Report& report) {
    for (const TaskStats& activity : report.activities) {
      if (activity.name != Bystander::kAbandonedLease) waits[activity.name] = activity.longest_wait;
      for (const auto& [error, count] : activity.errors) {
        if (is_failed_call(error))
          failed_calls += count;
        else if (error != "hung")  // shows in the waits
          wrong_results.insert(error);
      }
    }
    for (const TaskStats& task : report.disturbances) {
      if (is_operation(task)) operation_failed |= !task.errors.empty();
    }
  }

  Millis longest_wait() const {
    Millis longest(0);
    for (const auto& [name, wait] : waits) longest = std::max(longest, wait);
    return longest;
  }

  std::map<std::string, Millis> waits;
  int failed_calls = 0;
  std::set<std::string> wrong_results;
  bool operation_failed = false;
};

std::string cell(const Report& report) {
  const Summary summary(report);
  std::ostringstream out;
  out << summary.longest_wait().count() << " ms, " << summary.failed_calls << " failed calls";
  for (const std::string& error : summary.wrong_results) out << ", " << error;
  if (summary.operation_failed) out << ", the operation fails";
  if (!report.restart_error.empty()) out << ", no restart";
  return out.str();
}

// What must not happen, whatever the release does. One line each.
std::string faults_of(const Pair& pair, const Report& report) {
  std::ostringstream out;
  for (const TaskStats& task : report.disturbances) {
    if (is_operation(task)) continue;
    for (const auto& [error, count] : task.errors) out << task.name << ": " << error << '\n';
  }
  if (!report.restart_error.empty()) out << report.restart_error << '\n';
  const Summary summary(report);
  for (const auto& [name, wait] : summary.waits) {
    if ((name == "get" || name == "list") && wait > max_read_wait(pair))
      out << name << " waited " << wait.count() << " ms, above " << max_read_wait(pair).count() << " ms\n";
  }
  return out.str();
}

// The margins allow for an election, and for the calls that are under way during one.
std::string regressions_of(const Pair& pair, const Summary& ours, const Summary& release) {
  std::ostringstream out;
  for (const auto& [name, wait] : ours.waits) {
    const auto before = release.waits.find(name);
    if (before != release.waits.end() && wait > 2 * before->second + Millis(2000))
      out << name << " waited " << wait.count() << " ms instead of " << before->second.count() << '\n';
  }
  if (ours.failed_calls > 2 * release.failed_calls + 10)
    out << ours.failed_calls << " calls failed instead of " << release.failed_calls << '\n';
  for (const std::string& error : ours.wrong_results)
    if (!release.wrong_results.contains(error)) out << error << '\n';
  if (ours.operation_failed && !release.operation_failed && !pair.condition.may_fail_operation)
    out << "the operation failed\n";
  return out.str();
}

Report run_pair(const Pair& pair, const ServerKind& server) {
  return run_beside({pair.operation, pair.condition.disturbance}, {.server = server,
                                                                   .full_size = true,
                                                                   .memory_mib = 256,
                                                                   .timeout = std::chrono::seconds(30),
                                                                   .ends_with_restart = true});
}

using Pairs = testing::TestWithParam<Pair>;

TEST_P(Pairs, BenchmarkBesideTheLastRelease) {
  const Pair& pair = GetParam();
  const std::string old_build = env_or("QUORATE_OLD_BUILD", "");
  if (old_build.empty()) GTEST_SKIP() << "scripts/soak.d/48-pairs runs this";
  if (pair.condition.needs_root && geteuid() != 0) GTEST_SKIP() << "only root can mount a small disk";
  const ServerKind last_release{"release", old_build + "/bin/quorate", true};
  SCOPED_TRACE(pair.operation.description + ". " + pair.condition.disturbance.description + ". Seed " +
               std::to_string(seed()));
  // A busy machine can slow one run, so only a difference from the release that repeats counts.
  for (const bool is_last : {false, true}) {
    const Report release = run_pair(pair, last_release), ours = run_pair(pair, quorate());
    std::cout << "| " << pair << " | " << cell(ours) << " | " << cell(release) << " |" << std::endl;
    const std::string details =
        "---- this build\n" + ours.text() + "---- the release\n" + release.text() + ours.server_logs;
    ASSERT_EQ(faults_of(pair, ours), "") << details;
    ASSERT_FALSE(release.activities.empty()) << "the release did not run:\n" << release.text();
    const std::string regressions = regressions_of(pair, Summary(ours), Summary(release));
    if (regressions.empty()) return;
    ASSERT_FALSE(is_last) << regressions << details;
    std::cout << "repeating the pair, because:\n" << regressions;
  }
}

INSTANTIATE_TEST_SUITE_P(, Pairs, testing::ValuesIn(all_pairs()), testing::PrintToStringParamName());

}  // namespace
}  // namespace quorate::test::bystander
