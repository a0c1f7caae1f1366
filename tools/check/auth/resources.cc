// The auth suite's checks that put every kind of request under the watch for blocking and for memory.
#include <future>

#include "quorate/plugin/auth_channel.h"
#include "quorate/plugin/auth_lifecycle.h"
#include "quorate/plugin/auth_revocation.h"
#include "tools/check/auth/instance.h"
#include "tools/check/usage.h"

namespace quorate::check::auth {
namespace {

bool has_figures(const Instance& instance) {
  return instance.find<plugin::AuthCounters>() != nullptr ||
         instance.find<plugin::Certificates>() != nullptr ||
         instance.find<plugin::PolicyVersion>() != nullptr;
}

Workloads reload_workloads(const Instance& instance) {
  auto* reloader = instance.find<plugin::AuthReload>();
  auto* files = instance.find<plugin::ChannelFiles>();
  if (files != nullptr && files->reload_interval_ns() == 0) files = nullptr;
  if (reloader == nullptr && files == nullptr) return {};
  const auto reload = [=, &instance](uint64_t number) {
    instance.fail_files(number % 2 == 0 ? plugin::Code::kOk : plugin::Code::kIo);
    if (reloader != nullptr) (void)screened(reloader->reload());
    if (files != nullptr) files->reload(true);
    instance.fail_files(plugin::Code::kOk);
  };
  return {{"reloads, of which every second cannot read its files", kReloads, reload}};
}

void check_stalled_backend(const Target& target) {
  const int64_t threads = count_threads();
  const Instance instance(target);
  const Workloads policies = policy_workloads(target, instance);
  if (policies.empty() && !has_figures(instance))
    skip_not_offered("the plugin has no method that is marked [no-block]");
  uint64_t probes = 0;
  const auto probe = [&] {
    for (const Workload& workload : policies) workload.call(probes);
    ++probes;
    instance.observe();
  };
  probe();
  const bool has_threads = count_threads() > threads + 1;  // one is the watchdog
  int stalls = 0;
  for (const Workloads& workloads : {credential_workloads(target, instance), reload_workloads(instance)}) {
    for (const Workload& workload : workloads) {
      trace(workload.what);
      stalls += probe_during_io([&] { workload.call(0), workload.call(1); }, probe);
    }
  }
  advance_clock(true);
  probe();
  if (!policies.empty() && (has_threads || target.declares(plugin::kCapOwnsThreads))) {
    trace("the plugin's own threads");
    const auto idle = [] { std::promise<void>().get_future().wait_for(std::chrono::milliseconds(100)); };
    for (int i = 0; i < (target.thorough ? 650 : 12); ++i) stalls += probe_during_io(idle, probe);
    note_unchecked(std::string("locks that the plugin's threads take less than once a ") +
                   (target.thorough ? "minute" : "second; --long waits for a minute"));
  }
  if (stalls == 0) skip("the plugin did no I/O that could be stalled");
}

void check_memory(const Target& target) {
  const Instance instance(target);
  Workloads all = credential_workloads(target, instance);
  bool is_token_needed = !all.empty();
  for (const Workloads& more : {policy_workloads(target, instance), reload_workloads(instance)})
    all.insert(all.end(), more.begin(), more.end());
  if (has_figures(instance))
    all.push_back({"readings of its figures", kSameInput, [&](uint64_t) { instance.observe(); }});
  if (all.empty()) skip_not_offered("the plugin has no verifier, identity, authorizer or reload");
  prepare_secrets_for_flood();
  for (Workload& workload : all) {
    // Lets cached entries expire, but not the valid token, whose workload precedes those with distinct
    // inputs.
    is_token_needed &= workload.limit.calls != kDistinctInputs.calls;
    workload.settle = [=] { advance_clock(!is_token_needed); };
    workload.advice = "; a cache must expire by the host's Clock, which the checker puts forward";
    require_bounded_memory(workload);
    instance.observe();
  }
}

}  // namespace

void add_resource_checks(Suite* suite) {
  suite->checks.insert(
      suite->checks.end(),
      {{"stalled-backend", "no call on the loop waits while another thread does I/O", check_stalled_backend},
       {"memory", "requests show no clear leak or unbounded cache", check_memory}});
}

}  // namespace quorate::check::auth
