#include <algorithm>

#include "tools/ctl/archive/agent.h"

namespace quorate::ctl::archive {
namespace {

class Expiry {
 public:
  Expiry(const Archive& archive, int64_t cutoff_ns, std::stop_token stop)
      : archive_(archive), cutoff_ns_(cutoff_ns), stop_(std::move(stop)) {}

  uint64_t run() {
    // Newest first: the last timeline that can be restored stays, however old it is.
    std::vector<Timeline> timelines = archive_.timelines();
    bool has_successor = false;
    std::reverse(timelines.begin(), timelines.end());
    for (Timeline& timeline : timelines) {
      trim(timeline);
      if (has_successor && has_ended_before_cutoff(timeline)) remove_all(timeline);
      has_successor |= !timeline.snapshots.empty();
    }
    return count_;
  }

 private:
  std::optional<Header> header_of(const std::string& name) const {
    try {
      return archive_.read(name);
    } catch (const BadObject&) {
      return std::nullopt;
    }
  }

  bool is_old(const std::string& name) const {
    const std::optional<Header> header = header_of(name);
    return header && header->time_ns <= cutoff_ns_;
  }

  void remove(const std::string& name) {
    if (stop_.stop_requested() || !header_of(name)) return;
    archive_.store->remove(name);
    ++count_;
  }

  // Keeps the newest snapshot from before the cutoff, and all after it.
  void trim(Timeline& timeline) {
    for (auto kept = timeline.snapshots.rbegin(); kept != timeline.snapshots.rend(); ++kept) {
      const uint64_t first = kept->first;
      if (!is_old(timeline.snapshot_name(first))) continue;
      for (auto old = timeline.snapshots.begin(); old->first < first; old = timeline.snapshots.erase(old))
        remove(timeline.snapshot_name(old->first));
      // The last change file stays in any case: an agent continues after it.
      for (auto old = timeline.changes.begin(); timeline.changes.size() > 1 && *old < first;
           old = timeline.changes.erase(old))
        remove(timeline.changes_name(*old));
      return;
    }
  }

  bool has_ended_before_cutoff(const Timeline& timeline) const {
    return (timeline.changes.empty() || is_old(timeline.changes_name(*timeline.changes.rbegin()))) &&
           (timeline.snapshots.empty() || is_old(timeline.snapshot_name(timeline.snapshots.rbegin()->first)));
  }

  void remove_all(const Timeline& timeline) {
    for (auto last = timeline.changes.rbegin(); last != timeline.changes.rend(); ++last)
      remove(timeline.changes_name(*last));
    for (const auto& [first, revision] : timeline.snapshots) remove(timeline.snapshot_name(first));
  }

  const Archive& archive_;
  const int64_t cutoff_ns_;
  const std::stop_token stop_;
  uint64_t count_ = 0;
};

}  // namespace

uint64_t expire(const Archive& archive, int64_t cutoff_ns, const std::stop_token& stop) {
  return Expiry(archive, cutoff_ns, stop).run();
}

}  // namespace quorate::ctl::archive
