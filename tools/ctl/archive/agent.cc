#include "tools/ctl/archive/agent.h"

#include "tools/common/probe_server.h"
#include "tools/ctl/archive/times.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl::archive {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

std::string metric(const std::string& name, const char* type, const char* help, const std::string& value) {
  const std::string full = "quorate_backup_" + name;
  return "# HELP " + full + " " + help + "\n# TYPE " + full + " " + type + "\n" + full + " " + value + "\n";
}

std::string seconds(int64_t ns) { return format_fixed(static_cast<double>(ns) / kSecond, 3); }

std::string metrics_text(const Progress& progress) {
  return metric("age_seconds", "gauge", "Time since the stored revisions last covered all of the source.",
                seconds(now_ns() - progress.current_at_ns)) +
         metric("revision", "gauge", "The last revision that can be restored.",
                std::to_string(progress.revision)) +
         metric("snapshot_timestamp_seconds", "gauge", "When the latest snapshot was taken.",
                seconds(progress.snapshot_time_ns)) +
         metric("queued_bytes", "gauge", "Changes that wait for the store.",
                std::to_string(progress.queued_bytes)) +
         metric("errors_total", "counter", "Failed polls, snapshots and writes.",
                std::to_string(progress.errors));
}

class Agent {
 public:
  Agent(const Context& context, const Archive& archive, const AgentOptions& options)
      : context_(context), archive_(archive), options_(options) {
    progress_.current_at_ns = now_ns();
  }
  ~Agent() { stop_.request_stop(); }

  void run() {
    const SignalHandler signals([this](int) { stop_.request_stop(); });
    std::optional<tools::ProbeServer> metrics;
    if (options_.metrics_port != 0)
      metrics.emplace(options_.metrics_ip, options_.metrics_port, [this](std::string_view path) {
        return path == "/metrics" ? tools::ProbeServer::Response{200, metrics_text(progress_)}
                                  : tools::ProbeServer::Response{404, "see /metrics\n"};
      });
    archive_.new_spool_file();
    if (const std::string warning = source_.check_access(); !warning.empty()) log_.warn(warning);
    for (std::optional<Tip> tip = find_tip(); !stop_.stop_requested();) {
      if (tip) record(*std::exchange(tip, std::nullopt));
      if (!stop_.stop_requested() && !log_.attempt("cannot continue yet", [&] { tip = find_tip(); }))
        sleep(2s);
    }
  }

 private:
  void record(Tip tip) {
    const uint64_t number = tip.timeline.number;
    log_.info((tip.timeline.end() == 0 ? "starting timeline " : "continuing timeline ") +
              std::to_string(number) + " at revision " + std::to_string(tip.last.end.revision) + " in " +
              archive_.store->location());
    const Recorder::End end =
        Recorder(context_, archive_, options_.schedule, log_, progress_, std::move(tip), stop_.get_token())
            .run([this] { expire_if_due(); });
    if (end == Recorder::End::kBroken) ended_timeline_ = number;
    if (end == Recorder::End::kOvertaken) stand_by();
  }

  Tip find_tip() {
    const std::vector<Timeline> timelines = archive_.timelines();
    if (!timelines.empty() && timelines.back().number != ended_timeline_) {
      try {
        return tip_of(timelines.back());
      } catch (const WrongKey& error) {
        throw Failure(kError, error.what() + std::string("; to change the key, back up to another place"));
      } catch (const BadObject& error) {
        log_.warn("cannot continue the last timeline", error.what());
      }
    }
    const Source::Count now = source_.count_keys(0).value_or(Source::Count{});
    if (now.revision == 0) throw Failure(kError, "the source has refused to count its keys");
    return {{timelines.empty() ? 1 : timelines.back().number + 1},
            {.end = {now.revision, now.keys}, .cluster_id = now.cluster_id},
            std::nullopt};
  }

  Tip tip_of(const Timeline& timeline) const {
    Tip tip{timeline, archive_.read(timeline.changes_name(timeline.end() - 1)), std::nullopt};
    if (timeline.snapshots.empty()) return tip;
    // Changes after a gap are of no use, unless a new snapshot follows.
    const uint64_t first = timeline.snapshots.rbegin()->first;
    for (uint64_t sequence = first; sequence < timeline.end(); ++sequence)
      if (!timeline.changes.contains(sequence)) return tip;
    tip.snapshot = archive_.read(timeline.snapshot_name(first));
    return tip;
  }

  // Until the other agent has written nothing for a while.
  void stand_by() {
    log_.warn("another agent writes this backup; standing by");
    for (std::string seen, latest = "?"; seen != latest && !stop_.stop_requested();) {
      seen = latest;
      log_.attempt("cannot list the backup", [&] {
        const std::vector<Timeline> timelines = archive_.timelines();
        if (!timelines.empty()) latest = timelines.back().changes_name(timelines.back().end());
      });
      if (seen != latest) sleep(6 * options_.schedule.interval);
    }
  }

  void expire_if_due() {
    if (options_.retain_ns == 0 || Clock::now() < expire_at_) return;
    if (expiry_.valid() && expiry_.wait_for(0s) != std::future_status::ready) return;
    expire_at_ =
        Clock::now() + std::min<Clock::duration>(std::chrono::nanoseconds(options_.retain_ns / 4), 1h);
    expiry_ = std::async(std::launch::async, [this] {
      log_.attempt("cannot delete expired objects", [this] {
        if (const uint64_t count = expire(archive_, now_ns() - options_.retain_ns, stop_.get_token()))
          log_.info("deleted " + std::to_string(count) + " expired objects");
      });
    });
  }

  void sleep(Clock::duration time) const {
    for (const Clock::time_point end = Clock::now() + time; Clock::now() < end && !stop_.stop_requested();)
      std::this_thread::sleep_for(20ms);
  }

  const Context& context_;
  const Archive& archive_;
  const AgentOptions& options_;
  AgentLog log_{"backup"};
  Progress progress_;
  std::stop_source stop_;
  const Source source_{context_, stop_.get_token()};
  uint64_t ended_timeline_ = 0;
  Clock::time_point expire_at_;
  std::future<void> expiry_;
};

}  // namespace

void run_agent(const Context& context, const Archive& archive, const AgentOptions& options) {
  Agent(context, archive, options).run();
}

}  // namespace quorate::ctl::archive
