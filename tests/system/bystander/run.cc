#include "system/bystander/run.h"

#include <algorithm>
#include <sstream>

#include "support/process_server/api_client.h"

namespace quorate::test::bystander {
namespace {

constexpr Millis kMinFullSizeRun(6000);  // longer than the TTL of the renewed lease

// The number of steps that each task must reach.
using Goals = std::map<const Task*, int64_t>;

// False: some task of the scenario is hung.
bool reach(const Scenario& s, const Goals& goals, Clock::time_point not_before = {}) {
  const auto is_hung = [&](const Task& task) {
    return task.stats().current_wait > s.testbed.settings().timeout;
  };
  const auto is_reached = [](const auto& goal) { return goal.first->stats().steps >= goal.second; };
  while (Clock::now() < not_before || !std::ranges::all_of(goals, is_reached)) {
    if (std::ranges::any_of(s.tasks, is_hung) || std::ranges::any_of(s.bystander.activities(), is_hung))
      return false;
    std::this_thread::sleep_for(Millis(20));
  }
  return true;
}

bool disturb(Scenario& s) {
  // The bystander's streams are open before the disturbance begins.
  Goals goals;
  s.bystander.start();
  for (const Task& activity : s.bystander.activities())
    if (activity.stats().name != Bystander::kAbandonedLease) goals[&activity] = 1;
  if (!reach(s, goals)) return false;

  const Clock::time_point start = Clock::now();
  for (Task& task : s.tasks) {
    task.start(s.testbed.stop_token());
    goals[&task] = task.schedule().min_steps;
  }
  if (!reach(s, goals)) return false;

  // The disturbance is now at full strength. Both sides must advance from here.
  for (const Task& activity : s.bystander.activities())
    goals[&activity] = activity.stats().steps + activity.schedule().min_steps;
  for (const Task& task : s.tasks)
    if (!task.schedule().once) goals[&task] = task.stats().steps + 1;
  return reach(s, goals, s.testbed.settings().full_size ? start + kMinFullSizeRun : start);
}

std::vector<TaskStats> collect(const std::list<Task>& tasks, Millis hung_after) {
  std::vector<TaskStats> all;
  for (const Task& task : tasks) {
    TaskStats& stats = all.emplace_back(task.stats());
    if (stats.current_wait > hung_after) ++stats.errors["hung"];
  }
  return all;
}

void measure(Testbed& testbed, const Disturbances& disturbances, Report& report) {
  Scenario s(testbed);
  testbed.write_bulk_data();
  for (const Disturbance& disturbance : disturbances) disturbance.prepare(s);
  // A linearizable read waits until its member has applied the prepared data.
  uint64_t term = 0;
  for (size_t i = 0; i < Testbed::kMembers; ++i) term = s.connect(i).header().raft_term();

  const bool finished = disturb(s);
  // The first hung task ends the run. Name those that hung just after it, too.
  const Millis hung_after = finished ? Millis::max() : testbed.settings().timeout * 3 / 4;
  report.activities = collect(s.bystander.activities(), hung_after);
  report.disturbances = collect(s.tasks, hung_after);
  report.failovers = s.bystander.failovers();
  report.lease_lost_after = s.bystander.lease_lost_after();
  report.expiry_delay = s.bystander.expiry_delay();
  report.elections = s.connect(1).call(&Maintenance::Status).raftterm() - term;
  require(finished || report.has_errors(), "a step exceeded the timeout");
}

// A member with a full disk may never report that it is ready, so only a read counts.
std::string restart_and_read(Server& member) {
  if (member.process().running()) member.stop();
  member.launch();
  UnaryCaller caller(member.connect());
  const auto request = parse<pb::RangeRequest>(field("key", kFirstKey) + "serializable: true");
  UnaryCaller::Answer result;
  wait_until(std::chrono::minutes(2), [&] {
    result = caller.call("Range", request, {}, Millis(5000));
    return result.status.ok() || !member.process().running();
  });
  if (!member.process().running()) {
    const std::vector<std::string> lines = split_lines(member.log());
    return "the member does not start again: " + (lines.empty() ? "" : lines.back());
  }
  if (!result.status.ok()) return "the restarted member serves no read: " + result.status.error_message();
  return dynamic_cast<pb::RangeResponse&>(*result.message).count() == 1 ? ""
                                                                        : "the restarted member lacks a key";
}

void print_tasks(std::ostream& out, const char* side, const std::vector<TaskStats>& tasks) {
  for (const TaskStats& task : tasks) {
    out << side << '\t' << task.name << '\t' << task.steps << " steps\t" << task.longest_wait.count()
        << " ms\n";
    for (const auto& [error, count] : task.errors) {
      std::string line = error.substr(0, error.find_first_of("\t\n"));
      out << side << " error\t" << task.name << '\t' << count << " times\t" << line << '\n';
    }
  }
}

}  // namespace

bool Report::has_errors() const {
  const auto failed = [](const TaskStats& task) { return !task.errors.empty(); };
  return std::ranges::any_of(activities, failed) || std::ranges::any_of(disturbances, failed);
}

std::string Report::text() const {
  std::ostringstream out;
  print_tasks(out, "bystander", activities);
  print_tasks(out, "disturbance", disturbances);
  out << "elections\t" << elections << "\nfailovers\t" << failovers << "\nexpiry delay\t"
      << expiry_delay.count() << " ms\n";
  if (lease_lost_after >= Millis(0)) out << "lease lost\t" << lease_lost_after.count() << " ms\n";
  return out.str();
}

Report run_beside(const Disturbances& disturbances, const Settings& settings) {
  Testbed testbed(settings);
  for (const Disturbance& disturbance : disturbances)
    for (size_t i = 0; disturbance.configure && i < Testbed::kMembers; ++i)
      disturbance.configure(testbed.cluster()[i]);
  Report report;
  try {
    for (const Disturbance& disturbance : disturbances)
      if (disturbance.set_up) disturbance.set_up(testbed);
    testbed.start(std::ranges::any_of(disturbances, &Disturbance::at_follower) ? 1 : 0,
                  std::ranges::any_of(disturbances, &Disturbance::with_auth));
    measure(testbed, disturbances, report);
    // The other two would hide the crash of a follower.
    for (size_t i = 0; i < Testbed::kMembers; ++i)
      require(testbed.stops_and_starts(i) % 2 == 1 || testbed.cluster()[i].process().running(),
              "a member has exited");
    if (settings.ends_with_restart) report.restart_error = restart_and_read(testbed.cluster()[0]);
  } catch (const std::exception& error) {
    report.disturbances.push_back({.name = kRunTask, .errors = {{error.what(), 1}}});
  }
  report.server_logs = testbed.cluster().log();
  return report;
}

}  // namespace quorate::test::bystander
