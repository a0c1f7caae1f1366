#include "tools/ctl/archive/start.h"

#include <algorithm>

#include "tools/ctl/archive/times.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::archive {
namespace {

// What a timeline holds, by its names and a few headers.
struct Extent {
  const Timeline* timeline = nullptr;
  std::map<uint64_t, int64_t> snapshot_times{};  // of those that can be read
  Header last{};                                 // of its last change file that can be read
  std::string problem{};                         // with a later change file
  std::string snapshot_problem{};

  int64_t begin_ns() const { return snapshot_times.empty() ? last.time_ns : snapshot_times.begin()->second; }
  std::string name() const { return "timeline " + std::to_string(timeline->number); }
  std::string text() const {
    if (timeline->snapshots.empty()) return name() + " has no snapshot";
    std::string text = name() + " has the revisions " + std::to_string(timeline->snapshots.begin()->second) +
                       " to " + std::to_string(last.end.revision) + " of cluster " + hex(last.cluster_id) +
                       ", from " + format_time(begin_ns()) + " to " + format_time(last.time_ns) +
                       ", and ends with " + std::to_string(last.end.keys) + " keys";
    for (const std::string& more : {snapshot_problem, problem})
      if (!more.empty()) text += "; " + more;
    return text;
  }
};
using Extents = std::vector<Extent>;

Extent extent_of(const Archive& archive, const Timeline& timeline) {
  Extent extent{&timeline};
  const auto read = [&](const std::string& name, std::string* problem) -> std::optional<Header> {
    try {
      return archive.read(name);
    } catch (const WrongKey&) {
      throw;
    } catch (const BadObject& error) {
      *problem = error.what();
      return std::nullopt;
    }
  };
  for (const auto& [first, revision] : timeline.snapshots) {
    const std::optional<Header> header = read(timeline.snapshot_name(first), &extent.snapshot_problem);
    if (header) extent.snapshot_times[first] = (extent.last = *header).time_ns;
  }
  for (auto sequence = timeline.changes.rbegin(); sequence != timeline.changes.rend(); ++sequence) {
    std::optional<Header> header = read(timeline.changes_name(*sequence), &extent.problem);
    // A whole timeline in an archive class is not worth a request for each of its files.
    if (!header && extent.snapshot_times.empty() && *sequence + 16 < timeline.end()) break;
    if (!header) continue;
    header->time_ns = std::max(header->time_ns, extent.last.time_ns);
    header->end.revision = std::max(header->end.revision, extent.last.end.revision);
    extent.last = *header;
    break;
  }
  return extent;
}

Failure refusal(std::string text, const Extents& extents) {
  for (const Extent& extent : extents) text += "\n  " + extent.text();
  return {kError, text};
}

Failure ambiguity(const std::string& cause, const Extents& extents) {
  return refusal(cause + "; choose one with --timeline:", extents);
}

Failure gap_after(const Extent& extent, const Extents& extents) {
  return refusal("the backup has a gap there: " + extent.name() + " ends at " +
                     format_time(extent.last.time_ns) + ", and the last revision that can be reached is " +
                     std::to_string(extent.last.end.revision) + "; restore that with --timeline " +
                     std::to_string(extent.timeline->number) + " and no --time:",
                 extents);
}

// Nothing tells whether a new cluster ID is the restored cluster's or a stranger's, until the old one has
// been gone for a while.
void require_one_cluster(const Extent& chosen, const Extents& extents, int64_t time_ns) {
  for (const Extent& other : extents) {
    if (other.last.cluster_id != chosen.last.cluster_id && other.begin_ns() <= time_ns &&
        time_ns - other.last.time_ns < kDay)
      throw ambiguity("the timelines of that day are of several clusters", extents);
  }
}

// A cluster that has lost its data soon has a few keys again, because its clients go on.
void require_not_emptied(const Extent& chosen, const Extents& extents, int64_t time_ns) {
  for (const Extent& other : extents) {
    if (other.timeline == chosen.timeline) break;
    const bool is_replaced = other.last.cluster_id != chosen.last.cluster_id ||
                             other.last.end.revision > chosen.timeline->snapshots.begin()->second;
    const bool has_few_keys = 2 * chosen.last.end.keys < other.last.end.keys;
    if (is_replaced && has_few_keys && (chosen.last.end.keys == 0 || time_ns - other.last.time_ns < kDay))
      throw ambiguity(chosen.name() + " is of a cluster that came back empty, or with few of its keys",
                      extents);
  }
}

Start start_for_revision(const Extents& extents, int64_t revision) {
  Start start;
  Extents found;
  for (const Extent& extent : extents) {
    const auto& snapshots = extent.timeline->snapshots;
    const auto snapshot = std::find_if(snapshots.rbegin(), snapshots.rend(),
                                       [&](const auto& entry) { return entry.second <= revision; });
    // With a problem, the restore finds out whether it needs that file.
    if (snapshot == snapshots.rend() || (revision > extent.last.end.revision && extent.problem.empty()))
      continue;
    start = {extent.timeline, snapshot->first};
    found.push_back(extent);
  }
  const std::string what = "revision " + std::to_string(revision);
  if (found.empty()) throw refusal("the backup does not have " + what + ":", extents);
  if (found.size() > 1) throw ambiguity("several timelines have a " + what, found);
  require_one_cluster(found[0], extents, extents.back().last.time_ns);
  return start;
}

// A timeline that may still be written also stands for the time until its next file is due.
bool covers(const Extent& extent, const Extents& extents, int64_t time_ns) {
  if (time_ns < extent.begin_ns()) return false;
  constexpr int64_t kRounding = kSecond / 1000;  // of format_time()
  const int64_t beyond = time_ns - extent.last.time_ns;
  if (beyond < kRounding) return true;
  for (const Extent* later = &extent + 1; later <= &extents.back(); ++later)
    if (later->last.cluster_id == extent.last.cluster_id) return false;
  // Release 0.3.0 writes no file for an idle cluster, apart from its snapshots.
  if (extent.last.interval_ns == 0) return &extent == &extents.back() || beyond <= kDay;
  return beyond <= extent.last.max_silence_ns();
}

Start start_for_time(const Extents& extents, int64_t time_ns) {
  Start start;
  Extents found;
  const Extent* before = nullptr;
  int64_t begin_ns = Target::kLatest;
  for (const Extent& extent : extents) {
    if (extent.snapshot_times.empty()) continue;
    begin_ns = std::min(begin_ns, extent.begin_ns());
    if (extent.last.time_ns < time_ns) before = &extent;
    if (!covers(extent, extents, time_ns)) continue;
    found.push_back(extent);
    for (const auto& [first, taken_ns] : extent.snapshot_times)
      if (taken_ns <= time_ns) start = {extent.timeline, first};
  }
  if (found.size() > 1) throw ambiguity("several timelines cover " + format_time(time_ns), found);
  if (!found.empty()) {
    require_one_cluster(found[0], extents, time_ns);
    require_not_emptied(found[0], extents, time_ns);
    return start;
  }
  if (before != nullptr) throw gap_after(*before, extents);
  throw refusal(
      "cannot restore to " + format_time(time_ns) + ":" +
          (begin_ns == Target::kLatest ? "" : " the backup begins at " + format_time(begin_ns) + ":"),
      extents);
}

Start latest_start(const Archive& archive, const Extents& extents) {
  const Extent& latest = extents.back();
  if (latest.timeline->snapshots.empty()) {
    require_no_lost_snapshot(archive, *latest.timeline);
    throw gap_after(*std::find_if(extents.rbegin(), extents.rend(),
                                  [](const Extent& one) { return !one.timeline->snapshots.empty(); }),
                    extents);
  }
  require_one_cluster(latest, extents, latest.last.time_ns);
  Start start{latest.timeline, latest.timeline->snapshots.rbegin()->first};
  for (const Extent& other : extents) {
    if (&other == &latest || other.last.time_ns == 0) continue;
    const bool is_foreign = other.last.cluster_id != latest.last.cluster_id;
    const bool overlaps = other.last.time_ns > latest.begin_ns() && !other.last.clock_stepped;
    const bool went_back = other.last.end.revision > latest.timeline->snapshots.begin()->second;
    if (overlaps && latest.last.time_ns - other.last.time_ns < kDay)
      throw ambiguity("the timelines overlap in time", extents);
    if (!is_foreign && !went_back) continue;
    start.warnings = {"the source was restored or replaced before " + latest.name() + "; " + other.text()};
  }
  require_not_emptied(latest, extents, latest.last.time_ns);
  return start;
}

}  // namespace

Start choose_start(const Archive& archive, const std::vector<Timeline>& timelines, const Target& target) {
  Extents extents;
  extents.reserve(timelines.size());
  for (const Timeline& timeline : timelines) extents.push_back(extent_of(archive, timeline));
  Start start = target.revision != Target::kLatest  ? start_for_revision(extents, target.revision)
                : target.time_ns == Target::kLatest ? latest_start(archive, extents)
                                                    : start_for_time(extents, target.time_ns);
  for (const Extent& extent : extents) {
    if (!extent.snapshot_problem.empty())
      start.warnings.push_back("another snapshot cannot be read: " + extent.snapshot_problem);
  }
  return start;
}

}  // namespace quorate::ctl::archive
