// The auth suite's checks of auth_lifecycle.h, and of PolicyVersion.
#include <future>
#include <thread>

#include "quorate/plugin/auth_lifecycle.h"
#include "quorate/plugin/auth_revocation.h"
#include "tools/check/auth/instance.h"

namespace quorate::check::auth {
namespace {

std::string all_verdicts(const Target& target, const Instance& instance) {
  return credential_verdicts(target, instance) + policy_verdicts(target, instance);
}

void check_reload(const Target& target) {
  const Instance instance(target);
  auto* reloader = instance.need<plugin::AuthReload>();
  const std::string before = all_verdicts(target, instance);
  const auto require_same = [&](const std::string& when) {
    const std::string now = all_verdicts(target, instance);
    require(now == before, when + " the verdicts are: " + now + "before, they were: " + before);
  };
  step("reload() while the host's Files fail");
  instance.fail_files(plugin::Code::kIo);
  const plugin::Status status = reloader->reload();
  instance.fail_files(plugin::Code::kOk);
  require(!status.ok() || !instance.has_met_failure(),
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
  const Instance instance(target);
  auto* stopper = instance.need<plugin::AuthStop>();
  all_verdicts(target, instance);
  step("stop()");
  const auto stopped = std::async(std::launch::async, [&] { stopper->stop(); });
  require(stopped.wait_for(std::chrono::seconds(plugin::kStopSeconds)) == std::future_status::ready,
          "stop() takes longer than the 2 s for which the host waits");
}

void check_counters(const Target& target) {
  struct Values final : plugin::CounterSink {
    void counter(plugin::ByteView bytes, uint64_t value) noexcept override {
      const std::string name(bytes.chars(), bytes.size);
      require(plugin::is_counter_name(bytes),
              "the name " + quote(name) + " is not 1 to 64 of a-z, 0-9 and _");
      require(by_name.emplace(name, value).second, "the counter " + name + " comes twice");
      require(by_name.size() <= plugin::kMaxCounters, "there are more than 64 counters");
    }
    std::map<std::string, uint64_t> by_name;
  };
  const Instance instance(target);
  auto* source = instance.need<plugin::AuthCounters>();
  all_verdicts(target, instance);
  step("counters()");
  std::map<std::string, uint64_t> last;
  require_no_blocking("counters()", [&](int) {
    Values values;
    source->counters(&values);
    for (const auto& [name, value] : values.by_name)
      require(std::exchange(last[name], value) <= value, "the counter " + name + " has fallen");
  });
  if (last.empty()) skip("the plugin reports no counter");
}

void check_policy_version(const Target& target) {
  const Instance instance(target);
  auto* policy = instance.need<plugin::PolicyVersion>();
  step("policy_version()");
  int changes = 0;
  uint64_t last = 0;
  require_no_blocking("policy_version()", [&](int) {
    const uint64_t version = policy->policy_version();
    changes += std::exchange(last, version) != version;
  });
  require(changes < 10, "the version changes all the time, and each change has all watches authorized again");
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
