// The auth suite's checks of auth_lifecycle.h, and of PolicyVersion.
#include <future>
#include <thread>

#include "quorate/plugin/auth_lifecycle.h"
#include "quorate/plugin/auth_revocation.h"
#include "tools/check/auth/instance.h"

namespace quorate::check::auth {
namespace {

std::string all_verdicts(const Target& target, const Instance& instance) {
  instance.observe();
  std::string verdicts = credential_verdicts(target, instance) + policy_verdicts(target, instance);
  instance.observe();
  return verdicts;
}

// True: it could not read a file, and has reported that.
bool reload_without_files(const Instance& instance, plugin::AuthReload* reloader) {
  step("reload() while the host's Files fail");
  instance.fail_files(plugin::Code::kIo);
  const plugin::Status status = screened(reloader->reload());
  instance.fail_files(plugin::Code::kOk);
  return !status.ok();
}

void check_reload(const Target& target) {
  const Instance instance(target);
  auto* reloader = instance.need<plugin::AuthReload>();
  const std::string before = all_verdicts(target, instance);
  const auto require_same = [&](const std::string& when) {
    const std::string now = all_verdicts(target, instance);
    require(now == before, when + " the verdicts are: " + now + "before, they were: " + before);
  };
  require(reload_without_files(instance, reloader) || !instance.has_met_failure(),
          "reload() returned ok although it could not read its file");
  require_same("after a failed reload()");
  start_hesitating();
  for (int round = 0; round < (target.thorough ? 1000 : 20); ++round) {
    step("reload() beside requests");
    auto reloaded = std::async(std::launch::async, [&] { return reloader->reload(); });
    do require_same("during reload()");
    while (reloaded.wait_for(std::chrono::seconds(0)) != std::future_status::ready);
    require_ok(reloaded.get(), "reload()");
  }
  require_same("after reload()");
  if (before.empty()) skip("give valid credentials, or --allowed-key and --denied-key");
  if (!instance.has_met_failure())
    skip("reload() reads none of the host's Files, so it could not be made to fail");
}

void check_stop(const Target& target) {
  Instance instance(target);
  auto* stopper = instance.need<plugin::AuthStop>();
  all_verdicts(target, instance);
  step("stop()");
  instance.is_in_service = false;
  const auto stopped = std::async(std::launch::async, [&] { stopper->stop(); });
  require(stopped.wait_for(std::chrono::seconds(plugin::kStopSeconds)) == std::future_status::ready,
          "stop() takes longer than the 2 s for which the host waits");
}

// A counter may count reloads or their work, which adds about the same each time.
void require_no_recounting(const Instance& instance, plugin::AuthReload* reloader) {
  step("the counters after reload()");
  Figures::Counters doubling = instance.observe().counters();
  for (int i = 0; i < 8 && !doubling.empty(); ++i) {
    require_ok(reloader->reload(), "reload()");
    const Figures::Counters& now = instance.observe().counters();
    for (auto& [name, value] : doubling) value *= 2;
    std::erase_if(doubling, [&](const auto& counter) {
      return counter.second == 0 || now.at(counter.first) < counter.second;
    });
  }
  if (!doubling.empty()) fail("the counter " + doubling.begin()->first + " doubles with each reload()");
}

void check_counters(const Target& target) {
  const Instance instance(target);
  (void)instance.need<plugin::AuthCounters>();
  const auto make_requests = [&](uint64_t number) {
    for (const Workloads& workloads :
         {credential_workloads(target, instance), policy_workloads(target, instance)}) {
      for (const Workload& workload : workloads) {
        workload.call(number);
        step("the counters after " + workload.what);
        instance.observe();
      }
    }
  };
  make_requests(0);
  make_requests(1);
  require_prompt_calls("counters()", [&](int) { instance.observe(); });
  if (auto* reloader = instance.find<plugin::AuthReload>()) {
    reload_without_files(instance, reloader);
    require_no_recounting(instance, reloader);
    make_requests(0);  // brings back a counter that the reload has dropped
  }
  if (instance.observe().counters().empty()) skip("the plugin reports no counter");
}

void check_policy_version(const Target& target) {
  const Instance instance(target);
  auto* policy = instance.need<plugin::PolicyVersion>();
  step("policy_version()");
  int changes = 0;
  uint64_t last = 0;
  const auto has_changed = [&] {
    const uint64_t version = no_block("policy_version()", [&] { return policy->policy_version(); });
    return std::exchange(last, version) != version;
  };
  require_prompt_calls("policy_version()", [&](int) { changes += has_changed(); });
  require(changes < 10, "the version changes all the time, and each change has all watches authorized again");
  auto* reloader = instance.find<plugin::AuthReload>();
  if (reloader == nullptr) return;
  // Several times, because the policy may also change by itself.
  for (int i = 0; i < 8; ++i) {
    require_ok(reloader->reload(), "reload()");
    has_changed();
    if (!reload_without_files(instance, reloader) || !has_changed()) return;
  }
  fail("the version changes with each failed reload(), which must leave the policy as it is");
}

}  // namespace

void add_lifecycle_checks(Suite* suite) {
  suite->checks.insert(
      suite->checks.end(),
      {{"policy-version", "policy_version() does not block, and is steady", check_policy_version},
       {"counters", "counters() does not block, and its names and values are well-formed", check_counters},
       {"reload", "reload() runs beside requests, and keeps the state if it fails", check_reload},
       {"stop", "stop() returns within 2 s", check_stop}});
}

}  // namespace quorate::check::auth
