#include "tools/ctl/archive/agent.h"

#include "tools/ctl/archive/expiry.h"

namespace quorate::ctl::archive {

Agent::Agent(Environment& environment) : env_(environment) {
  env_.archive.new_spool_file();
  if (const std::string warning = source_->check_access(); !warning.empty()) env_.log.warn(warning);
  cluster_id_ = source_->head(false).cluster_id;
  choose_timeline();
}

bool Agent::step() {
  if (recorder_) {
    end_ = recorder_->step();
    if (!end_) return expire_if_due(), true;
    recorder_.reset();
  }
  if (env_.stop.stop_requested()) return false;
  if (env_.clock.has_stepped()) {
    env_.clock.accept_step();
    env_.progress.current_ns = 0;
  }
  if (env_.clock.steady_ns() >= choose_at_ &&
      !env_.attempt("cannot continue yet", [this] { choose_timeline(); }))
    choose_at_ = env_.clock.steady_ns() + 2 * kSecond;
  return true;
}

void Agent::choose_timeline() {
  using enum Recorder::End;
  const std::vector<Timeline> timelines = env_.archive.timelines();
  const Timeline latest = timelines.empty() ? Timeline() : timelines.back();
  const auto ended = [&](Recorder::End how) { return latest.number == timeline_ && end_ == how; };
  std::optional<Header> last;
  try {
    if (!timelines.empty() && !ended(kBroken))
      last = env_.archive.read(latest.changes_name(latest.end() - 1));
  } catch (const WrongKey& error) {
    throw Failure(kError, error.what() + std::string("; to change the key, back up to another place"));
  } catch (const BadObject& error) {
    env_.log.warn("cannot continue the last timeline", error.what());
  }
  std::optional<Tip> tip = last && !ended(kRejected) ? tip_of(latest, *last) : std::nullopt;

  // A live agent keeps the place. If it backs up another cluster, a later timeline would hide its own.
  const bool may_be_live =
      last && !last->clock_stepped && env_.clock.now_ns() - last->time_ns <= last->max_silence_ns();
  const bool waits = last && (ended(kOvertaken) || (!tip && may_be_live)) && seen_ != last->name;
  const bool is_foreign = waits && !tip && !seen_.empty();
  (is_foreign ? Restorable() : Restorable::find(env_, timelines, cluster_id_)).publish(env_.progress);
  if (waits) {
    if (is_foreign) ++env_.progress.errors;
    env_.log.warn(tip          ? "another agent writes this backup; standing by"
                  : is_foreign ? "not backing up: an agent of another cluster, or with another clock, writes "
                                 "here; give each cluster a place of its own"
                               : "waiting to see whether another agent continues the last timeline");
    seen_ = last->name;
    choose_at_ = env_.clock.steady_ns() +
                 (last->interval_ns == 0 ? env_.schedule.audit_interval_ns() : last->max_silence_ns());
    return;
  }
  if (tip) return record(std::move(*tip));
  const int64_t now = env_.clock.now_ns();
  const Source::Head head = source_->head(false);
  const std::optional<int64_t> keys = source_->count_keys(head.revision);
  if (!keys) throw Failure(kError, "the source has refused to count its keys");
  cluster_id_ = head.cluster_id;
  record({{latest.number + 1},
          {.time_ns = now, .end = {head.revision, *keys}, .cluster_id = cluster_id_},
          std::nullopt});
}

std::optional<Tip> Agent::tip_of(const Timeline& timeline, const Header& last) const {
  if (last.clock_stepped) return std::nullopt;
  if (last.time_ns > env_.clock.now_ns() + AgentClock::kMaxDrift) {
    env_.log.warn("the last timeline ends in the future; check the clock", format_time(last.time_ns));
    return std::nullopt;
  }
  Tip tip{timeline, last, std::nullopt};
  if (timeline.snapshots.empty()) return tip;
  // Changes after a gap are of no use, unless a new snapshot follows.
  if (const uint64_t first = timeline.snapshots.rbegin()->first; timeline.gap_from(first) == timeline.end())
    tip.snapshot = env_.archive.try_read(timeline.snapshot_name(first));
  return tip;
}

void Agent::record(Tip tip) {
  seen_.clear();
  timeline_ = tip.timeline.number;
  env_.log.info((tip.timeline.end() == 0 ? "starting timeline " : "continuing timeline ") +
                std::to_string(timeline_) + " at revision " + std::to_string(tip.last.end.revision) + " in " +
                env_.archive.store->location());
  recorder_.emplace(env_, std::move(tip));
}

void Agent::expire_if_due() {
  if (is_ready(expiry_)) env_.attempt("cannot delete expired objects", [this] { expiry_.get(); });
  const int64_t retain_ns = env_.schedule.retain_ns, now = env_.clock.steady_ns();
  if (retain_ns == 0 || expiry_.valid() || now < expire_at_ || !recorder_->has_matched()) return;
  expire_at_ = now + std::min(retain_ns / 4, 3600 * kSecond);
  expiry_ = std::async(env_.launch, [this, retain_ns, timeline = timeline_] {
    const Expired expired = expire(env_.archive, timeline, retain_ns, env_.stop);
    if (expired.objects != 0)
      env_.log.info("deleted " + std::to_string(expired.objects) + " expired objects");
    for (const uint64_t number : expired.foreign_timelines)
      env_.log.info("timeline " + std::to_string(number) +
                    " has another cluster ID and does not expire; it may be the only backup of that cluster, "
                    "so check `quoratectl backup list` before you delete its folder");
  });
}

}  // namespace quorate::ctl::archive
