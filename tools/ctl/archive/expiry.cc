#include "tools/ctl/archive/expiry.h"

#include <algorithm>

namespace quorate::ctl::archive {
namespace {

class Expiry {
 public:
  Expiry(const Archive& archive, int64_t retain_ns, std::stop_token stop)
      : archive_(archive), retain_ns_(retain_ns), stop_(std::move(stop)) {}

  Expired run(uint64_t number) {
    std::vector<Timeline> timelines = archive_.timelines();
    std::erase_if(timelines, [&](const Timeline& timeline) { return timeline.number > number; });
    if (timelines.empty() || timelines.back().number != number) return {};
    const std::optional<Header> newest = archive_.try_read(timelines.back().last_name());
    if (!newest || !start_of_last_chain(timelines.back())) return {};

    for (auto timeline = timelines.rbegin(); timeline != timelines.rend(); ++timeline) {
      const std::optional<Header> last = archive_.try_read(timeline->last_name());
      if (!last) continue;
      if (last->cluster_id != newest->cluster_id) {
        result_.foreign_timelines.push_back(timeline->number);
        continue;
      }
      // Two clusters can have one ID. If they were recorded side by side, neither succeeds the other.
      if (successor_ && last->time_ns > successor_->time_ns && !last->clock_stepped) continue;
      if (successor_ && age_ns_ >= retain_ns_) {
        if (is_intact(successor_->name)) remove_all(*timeline);
        continue;
      }
      trim(*timeline, *last);
      if (std::optional<Header> start = start_of_last_chain(*timeline)) {
        age_ns_ += std::max<int64_t>(last->recorded_ns - start->recorded_ns, 0);
        successor_ = std::move(start);
      }
    }
    return result_;
  }

 private:
  // The oldest snapshot from which the timeline's end can be reached.
  std::optional<Header> start_of_last_chain(const Timeline& timeline) const {
    for (const auto& [first, revision] : timeline.snapshots) {
      if (timeline.gap_from(first) != timeline.end()) continue;
      if (auto header = archive_.try_read(timeline.snapshot_name(first))) return header;
    }
    return std::nullopt;
  }

  // A snapshot is read whole before it takes the place of older objects.
  bool is_intact(const std::string& name) {
    const Sink discard = [this](std::string_view) {
      if (stop_.stop_requested()) throw Failure(kInterrupted, "the expiry was interrupted");
    };
    if (name != intact_ && archive_.try_read(name, discard)) intact_ = name;
    return name == intact_;
  }

  void remove(const std::string& name) {
    if (stop_.stop_requested() || !archive_.try_read(name)) return;
    archive_.store->remove(name);
    ++result_.objects;
  }

  // Keeps the newest snapshot that is old enough, and all after it.
  void trim(Timeline& timeline, const Header& last) {
    for (auto kept = timeline.snapshots.rbegin(); kept != timeline.snapshots.rend(); ++kept) {
      const uint64_t first = kept->first;
      const std::optional<Header> header = archive_.try_read(timeline.snapshot_name(first));
      if (!header || !timeline.changes.contains(first) ||
          age_ns_ + last.recorded_ns - header->recorded_ns < retain_ns_)
        continue;
      if (timeline.snapshots.begin()->first < first && !is_intact(header->name)) continue;
      for (auto old = timeline.snapshots.begin(); old->first < first; old = timeline.snapshots.erase(old))
        remove(timeline.snapshot_name(old->first));
      for (auto old = timeline.changes.begin(); *old < first; old = timeline.changes.erase(old))
        remove(timeline.changes_name(*old));
      return;
    }
  }

  void remove_all(const Timeline& timeline) {
    for (auto last = timeline.changes.rbegin(); last != timeline.changes.rend(); ++last)
      remove(timeline.changes_name(*last));
    for (const auto& [first, revision] : timeline.snapshots) remove(timeline.snapshot_name(first));
  }

  const Archive& archive_;
  const int64_t retain_ns_;
  const std::stop_token stop_;
  // Of the later timelines: their oldest snapshot that counts, and the time recorded since.
  std::optional<Header> successor_;
  int64_t age_ns_ = 0;
  std::string intact_;
  Expired result_;
};

}  // namespace

Expired expire(const Archive& archive, uint64_t timeline, int64_t retain_ns, const std::stop_token& stop) {
  return Expiry(archive, retain_ns, stop).run(timeline);
}

}  // namespace quorate::ctl::archive
