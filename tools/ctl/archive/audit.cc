#include "tools/ctl/archive/audit.h"

#include <algorithm>

namespace quorate::ctl::archive {

Restorable Restorable::find(const Environment& env, const std::vector<Timeline>& timelines,
                            uint64_t cluster_id) {
  for (auto timeline = timelines.rbegin(); timeline != timelines.rend(); ++timeline) {
    for (auto entry = timeline->snapshots.rbegin(); entry != timeline->snapshots.rend(); ++entry) {
      const uint64_t gap = timeline->gap_from(entry->first);
      if (gap == entry->first) continue;
      const auto snapshot = env.archive.try_read(timeline->snapshot_name(entry->first)),
                 last = env.archive.try_read(timeline->changes_name(gap - 1));
      if (!snapshot || !last || last->cluster_id != cluster_id ||
          last->time_ns > env.clock.now_ns() + AgentClock::kMaxDrift)
        continue;
      return {last->interval_ns == 0 ? last->time_ns : std::max(last->current_ns, snapshot->current_ns),
              std::max(last->end.revision, entry->second), snapshot->time_ns};
    }
  }
  return {};
}

void Restorable::publish(Progress& progress) const {
  progress.current_ns = current_ns;
  progress.revision = revision;
  progress.snapshot_time_ns = snapshot_time_ns;
}

void Audit::check_snapshot(const Environment& env) {
  if (runs_until_snapshot_-- > 0) return void(env.archive.read(snapshot_.name));
  env.archive.read(snapshot_.name, [&](std::string_view) {
    if (env.stop.stop_requested()) throw Failure(kInterrupted, "the check was interrupted");
  });
  runs_until_snapshot_ = snapshot_.size >> 20;
}

void Audit::check_chain(const Environment& env, const Timeline& listed, uint64_t end,
                        std::optional<uint64_t>* sequence) {
  constexpr uint64_t kMaxHeaders = 256, kWholeFiles = 8;
  const auto read = [&](uint64_t number, const Sink& sink) {
    *sequence = number;
    return env.archive.read(timeline_.changes_name(number), sink);
  };
  check_snapshot(env);
  // A listing may lag, so only a read proves that a file is missing.
  for (uint64_t gap = listed.gap_from(first_); gap < end; gap = listed.gap_from(gap + 1)) read(gap, {});
  for (const uint64_t last = std::min(end, next_header_ + kMaxHeaders);
       next_header_ < last && !env.stop.stop_requested(); ++next_header_) {
    const Header header = read(next_header_, {});
    if (std::exchange(previous_, header.id) != header.previous)
      throw env.archive.bad_object(header.name, "it does not follow the object before it");
  }
  for (uint64_t i = 0; i < std::min(kWholeFiles, end - first_); ++i, ++next_whole_) {
    if (next_whole_ >= end - first_) next_whole_ = 0;
    read(first_ + next_whole_, [](std::string_view) {});
  }
}

Audit::Findings Audit::run(const Environment& env, uint64_t end, uint64_t cluster_id) {
  std::vector<Timeline> timelines =
      env.archive.timelines(first_ == 0 ? "" : timeline_.changes_name(first_ - 1));
  const auto own = [&] { return std::ranges::find(timelines, timeline_.number, &Timeline::number); };
  std::optional<uint64_t> sequence;
  try {
    check_chain(env, own() == timelines.end() ? timeline_ : *own(), end, &sequence);
  } catch (const BadObject& error) {
    timelines = env.archive.timelines();
    if (own() != timelines.end()) sequence ? own()->changes.erase(*sequence) : own()->snapshots.erase(first_);
    return {error.what(), Restorable::find(env, timelines, cluster_id)};
  }
  if (timelines.empty() || timelines.back().number == timeline_.number) return {};
  env.log.warn("another agent has started timeline " + std::to_string(timelines.back().number) +
               " here; give each cluster a place of its own");
  const std::optional<Header> last = env.archive.try_read(timelines.back().last_name());
  return {.is_shadowed = last && env.clock.now_ns() - last->time_ns > last->max_silence_ns()};
}

}  // namespace quorate::ctl::archive
