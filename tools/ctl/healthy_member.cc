#include "tools/ctl/healthy_member.h"

#include <future>
#include <thread>

#include "api/ids.h"
#include "tools/ctl/status/read.h"
#include "tools/ctl/status/response.h"

namespace quorate::ctl {
namespace {

// Once one member is healthy, the others get this long to show that they belong to another cluster.
constexpr std::chrono::seconds kGracePeriod{5};

// Why the member is not healthy, or nothing.
std::string examine_member(const Context& member, const client::CallOptions& options,
                           status::Report* report) {
  pb::StatusResponse response;
  client::Status result = member.try_call("Maintenance/Status", pb::StatusRequest(), response, options);
  check_login(result);
  if (!result.ok()) return describe(result);
  status::add_status(response, report);
  if (report->is_learner) return "it is a learner";
  if (!report->has_leader) return "it has no leader";
  if (!report->errors.empty()) return status::printable(report->errors[0]);
  if (report->alarms.contains({report->id, "CORRUPT"})) return "it has the alarm CORRUPT";
  // It refuses the read, but may have writes that a forced promotion has left behind.
  if (report->alarms.contains({api::kSealId, "CORRUPT"})) return {};
  result = status::try_read([&](const char* path, const Message& request, Message& reply) {
    return member.connection()->call(path, request, reply, options);
  });
  return result.ok() ? "" : describe(result);
}

}  // namespace

std::string choose_healthy_endpoint(const Context& context, int exit_code) {
  const std::vector<std::string>& endpoints = context.endpoints();
  std::vector<status::Report> reports(endpoints.size());
  std::stop_source stop;
  const client::CallOptions options{.stop = stop.get_token()};
  std::vector<std::shared_future<std::string>> problems(endpoints.size());
  for (size_t i = 0; i < endpoints.size(); ++i)
    problems[i] =
        std::async(std::launch::async, examine_member, context.at(endpoints[i]), options, &reports[i]);
  std::vector<std::future<void>> timers(endpoints.size());
  for (size_t i = 0; i < endpoints.size(); ++i) {
    timers[i] = std::async(std::launch::async, [problems, i, &stop] {
      if (!problems[i].get().empty()) return;
      const auto deadline = std::chrono::steady_clock::now() + kGracePeriod;
      for (const auto& problem : problems) problem.wait_until(deadline);
      stop.request_stop();
    });
  }
  std::map<uint64_t, std::string> clusters;
  std::string chosen, causes;
  for (size_t i = 0; i < endpoints.size(); ++i) {
    const std::string problem = problems[i].get();
    if (reports[i].id != 0) clusters.emplace(reports[i].cluster_id, endpoints[i]);
    if (problem.empty() && chosen.empty()) chosen = endpoints[i];
    causes += join({"\n  ", endpoints[i], ": ", problem}, "");
  }
  if (clusters.size() > 1)
    throw Failure(exit_code, clusters.begin()->second + " and " + clusters.rbegin()->second +
                                 " are members of two clusters; correct --endpoints");
  if (chosen.empty())
    throw Failure(
        exit_code,
        "no member is healthy; to save one anyway, give only its endpoint and --allow-stale" + causes);
  return chosen;
}

void require_leader(const Context& member, int exit_code) {
  const auto deadline = std::chrono::steady_clock::now() + member.connection()->options().request_timeout;
  while (member.call<pb::StatusResponse>("Maintenance/Status", pb::StatusRequest(), {}, exit_code).leader() ==
         0) {
    if (std::chrono::steady_clock::now() >= deadline)
      throw Failure(exit_code, "the member at " + member.endpoints().front() +
                                   " has no leader, so it may lack acknowledged writes; save another member, "
                                   "or add --allow-stale to save what this one has");
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
}

}  // namespace quorate::ctl
