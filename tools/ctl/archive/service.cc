#include "tools/ctl/archive/service.h"

#include <thread>

#include "tools/common/probe_server.h"
#include "tools/ctl/archive/agent.h"
#include "tools/ctl/archive/remote_source.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl::archive {
namespace {

std::string metric(const std::string& name, const char* type, const char* help, const std::string& value) {
  const std::string full = "quorate_backup_" + name;
  return "# HELP " + full + " " + help + "\n# TYPE " + full + " " + type + "\n" + full + " " + value + "\n";
}

std::string seconds(int64_t ns) { return format_fixed(static_cast<double>(ns) / kSecond, 3); }

std::string metrics_text(const Environment& env, const std::string& age) {
  const Progress& progress = env.progress;
  return metric("age_seconds", "gauge", "Age of the newest moment that can be restored.", age) +
         metric("revision", "gauge", "The last revision that can be restored.",
                std::to_string(progress.revision)) +
         metric("snapshot_timestamp_seconds", "gauge", "When the latest snapshot was taken.",
                seconds(progress.snapshot_time_ns)) +
         metric("snapshot_interval_seconds", "gauge", "The age at which a snapshot is due to be replaced.",
                seconds(env.schedule.snapshot_interval_ns)) +
         metric("queued_bytes", "gauge", "Changes that wait for the store.",
                std::to_string(progress.queued_bytes)) +
         metric("errors_total", "counter", "Failed polls, snapshots, writes, checks and deletes.",
                std::to_string(progress.errors));
}

tools::ProbeServer::Response respond(const Environment& env, std::string_view path) {
  const int64_t current_ns = env.progress.current_ns,
                age_ns = std::max<int64_t>(env.clock.now_ns() - current_ns, 0);
  if (path == "/metrics") return {200, metrics_text(env, current_ns == 0 ? "+Inf" : seconds(age_ns))};
  if (path == "/livez") return {200, "ok\n"};
  if (path != "/readyz" && path != "/health") return {404, "see /metrics, /readyz and /livez\n"};
  if (current_ns == 0) return {503, "nothing can be restored yet; see the agent's log\n"};
  if (age_ns <= env.schedule.max_age_ns()) return {200, "ok\n"};
  return {503, "the backup is " + seconds(age_ns) + " s old; see the agent's log\n"};
}

}  // namespace

void run_agent(const Context& context, const Archive& archive, const AgentOptions& options) {
  AgentClock clock;
  AgentLog log("backup");
  std::stop_source stop;
  const auto open_source = [&](std::stop_token token) {
    return open_remote_source(context, clock, log, std::move(token));
  };
  Environment env{archive, options.schedule, clock, log, open_source, stop.get_token()};
  const SignalHandler signals([&](int) {
    stop.request_stop();
    archive.store->stop_retrying();
  });
  std::optional<tools::ProbeServer> server;
  if (options.metrics_port != 0)
    server.emplace(options.metrics_ip, options.metrics_port,
                   [&](std::string_view path) { return respond(env, path); });
  for (Agent agent(env); agent.step();) std::this_thread::sleep_for(std::chrono::milliseconds(20));
}

}  // namespace quorate::ctl::archive
