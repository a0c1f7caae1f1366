#include "tools/ctl/archive/survey.h"

#include <algorithm>
#include <numeric>

#include "tools/ctl/archive/restore.h"
#include "tools/ctl/archive/times.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl::archive {
namespace {

// Notes a BadObject as a problem, and then returns false.
bool tolerate(Survey* survey, const std::function<void()>& action) {
  try {
    action();
    return true;
  } catch (const WrongKey& error) {
    if (survey->periods.empty()) throw;
    survey->problems.emplace_back(error.what());
  } catch (const BadObject& error) {
    survey->problems.emplace_back(error.what());
  }
  return false;
}

void survey_timeline(const Archive& archive, const Timeline& timeline, Survey* survey) {
  tolerate(survey, [&] { require_no_lost_snapshot(archive, timeline); });
  Period* period = nullptr;
  std::string previous;
  ProgressBar bar("Reading timeline " + std::to_string(timeline.number));
  for (auto snapshot = timeline.snapshots.begin(); snapshot != timeline.snapshots.end(); ++snapshot) {
    tolerate(survey, [&] {
      const Header header = archive.read(timeline.snapshot_name(snapshot->first));
      if (period == nullptr) {
        const int64_t revision = header.end.revision;
        period = &survey->periods.emplace_back(
            Period{timeline.number, revision, revision, header.time_ns, header.time_ns});
        previous = header.previous;
      }
      ++period->snapshots;
    });
    const uint64_t end =
        std::next(snapshot) == timeline.snapshots.end() ? timeline.end() : std::next(snapshot)->first;
    Prefetcher<Header> headers(snapshot->first, end, 16, [&](uint64_t sequence) {
      return archive.read(timeline.changes_name(sequence));
    });
    const auto extend = [&] {
      const Header header = headers.next();
      if (std::exchange(previous, header.id) != header.previous)
        throw archive.bad_object(header.name,
                                 "it does not follow the object before it, so one of them is foreign");
      period->cluster_id = header.cluster_id;
      period->last_revision = std::max(period->last_revision, header.end.revision);
      period->last_time_ns = std::max(period->last_time_ns, header.time_ns);
      std::copy_if(header.bursts.begin(), header.bursts.end(), std::back_inserter(period->bursts),
                   [&](const Burst& burst) { return burst.revision > period->first_revision; });
    };
    for (uint64_t sequence = snapshot->first; period != nullptr && sequence < end; ++sequence) {
      if (!tolerate(survey, extend)) period = nullptr;
      bar.set(sequence - timeline.snapshots.begin()->first,
              timeline.end() - timeline.snapshots.begin()->first);
    }
  }
}

// What four fifths of the keys begin with. REQUIRES: there are some.
std::string main_prefix(std::vector<std::string_view>& keys) {
  std::sort(keys.begin(), keys.end());
  const std::string_view first = keys[keys.size() / 10].substr(0, kMaxBurstPrefix),
                         last = keys[keys.size() - 1 - keys.size() / 10];
  return {first.begin(), std::mismatch(first.begin(), first.end(), last.begin(), last.end()).first};
}

}  // namespace

std::vector<Burst> bursts_of(const backup::ChangeBatch& batch) {
  constexpr int64_t kLargeRevision = 10;
  std::vector<Burst> bursts;
  std::vector<std::vector<std::string_view>> keys;
  for (const backup::ChangedRevision& revision : batch.revisions) {
    const int64_t deletes = std::count_if(revision.events.begin(), revision.events.end(),
                                          [](const backup::Event& event) { return event.is_delete; });
    if (deletes == 0) continue;
    // A large revision starts its own, so that it is not dated by an unrelated delete just before it.
    if (bursts.empty() || revision.time_ns - bursts.back().time_ns >= kSecond ||
        (deletes >= kLargeRevision && deletes > bursts.back().deletes)) {
      bursts.push_back({revision.revision, revision.time_ns});
      keys.emplace_back();
    }
    bursts.back().deletes += deletes;
    for (const backup::Event& event : revision.events)
      if (event.is_delete) keys.back().emplace_back(event.key);
  }
  for (size_t i = 0; i < bursts.size(); ++i) bursts[i].prefix = main_prefix(keys[i]);
  std::stable_sort(bursts.begin(), bursts.end(),
                   [](const Burst& a, const Burst& b) { return a.deletes > b.deletes; });
  bursts.resize(std::min(bursts.size(), kMaxBursts));
  std::sort(bursts.begin(), bursts.end(),
            [](const Burst& a, const Burst& b) { return a.revision < b.revision; });
  return bursts;
}

Survey survey(const Archive& archive, size_t bursts_per_period) {
  Survey result;
  for (const Timeline& timeline : archive.timelines()) survey_timeline(archive, timeline, &result);
  for (Period& period : result.periods) period.bursts = largest_bursts(period.bursts, bursts_per_period);
  return result;
}

std::vector<Burst> largest_bursts(const std::vector<Burst>& seconds, size_t count) {
  std::vector<size_t> order(seconds.size());
  std::iota(order.begin(), order.end(), 0);
  std::stable_sort(order.begin(), order.end(),
                   [&](size_t a, size_t b) { return seconds[a].deletes > seconds[b].deletes; });
  std::vector<bool> is_used(seconds.size());
  std::vector<Burst> bursts;
  for (const size_t peak : order) {
    if (bursts.size() == count) break;
    if (is_used[peak]) continue;
    const auto joins = [&](size_t next, size_t neighbour) {
      return !is_used[next] && seconds[next].deletes > seconds[peak].deletes / 10 &&
             std::abs(seconds[next].time_ns - seconds[neighbour].time_ns) < 3 * kSecond;
    };
    size_t first = peak, last = peak;
    while (first > 0 && joins(first - 1, first)) --first;
    while (last + 1 < seconds.size() && joins(last + 1, last)) ++last;
    Burst& burst = bursts.emplace_back(seconds[first]);
    is_used[first] = true;
    for (size_t i = first + 1; i <= last; ++i) {
      is_used[i] = true;
      burst.deletes += seconds[i].deletes;
      std::string& prefix = burst.prefix;
      const std::string& other = seconds[i].prefix;
      prefix.erase(std::mismatch(prefix.begin(), prefix.end(), other.begin(), other.end()).first,
                   prefix.end());
    }
  }
  return bursts;
}

}  // namespace quorate::ctl::archive
