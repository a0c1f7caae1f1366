// Which watchers are behind, and how far. catch_up.cc serves them.
#include <algorithm>

#include "watch/catch_up.h"
#include "watch/stream.h"

namespace quorate::watch {

void CatchUp::unsync(Watcher& watcher) {
  if (watcher.synced()) {
    watcher.lag = std::make_unique<Lag>(watcher, now_ns());
    unsynced_.push_back(*watcher.lag);
    ++unsynced_count_;
    watcher.stream->on_unsynced();
  }
  if (follows_recent(watcher))
    source_.recent().hold_from(std::min(source_.recent().held_from(), watcher.next()));
  if (watcher.pending().empty()) add(watcher);
}

void CatchUp::sync(Watcher& watcher) {
  if (watcher.synced()) return;
  watcher.lag = nullptr;
  if (watcher.pending().empty()) watcher.joining = Joining::kNever;
  --unsynced_count_;
  watcher.stream->on_synced();
}

void CatchUp::forget_old(uint64_t now) {
  constexpr uint64_t kHoldCheckNs = 100'000'000;  // a check visits every watcher that is behind
  if (source_.recent().exceeds_limit() && now >= next_hold_check_ns_) {
    next_hold_check_ns_ = now + kHoldCheckNs;
    int64_t needed = INT64_MAX;
    for (const Lag& lag : unsynced_) {
      if (follows_recent(lag.watcher)) needed = std::min(needed, lag.watcher.next());
    }
    source_.recent().hold_from(needed);
  }
  source_.recent().forget_old(now);
}

int64_t CatchUp::lag() const {
  int64_t lag = 0;
  for (const Lag& l : unsynced_) lag = std::max(lag, source_.revision() + 1 - l.watcher.next());
  return lag;
}

uint64_t CatchUp::lag_ns() const {
  const uint64_t now = now_ns();
  uint64_t since = now;
  for (const Lag& lag : unsynced_) since = std::min(since, lag.since_ns);
  return now - since;
}

void CatchUp::report_behind() {
  constexpr uint64_t kBehindNs = 1'000'000'000;
  const uint64_t now = now_ns();
  for (const Lag& lag : unsynced_) {
    if (now - lag.since_ns >= kBehindNs)
      lag.watcher.stream->sink().on_behind(lag.watcher.group->keys.begin());
  }
}

}  // namespace quorate::watch
