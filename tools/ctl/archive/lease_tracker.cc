#include "tools/ctl/archive/lease_tracker.h"

#include <algorithm>

namespace quorate::ctl::archive {

void LeaseTracker::note_uses(const std::vector<Follower::LeaseUse>& uses) {
  // A client that chooses its IDs may have granted the same one again, with another TTL.
  for (const auto& [id, by_new_key] : uses)
    if (by_new_key || !ttls_.contains(id)) used_.insert(id);
}

void LeaseTracker::note_list(std::vector<int64_t> ids) {
  std::sort(ids.begin(), ids.end());
  for (const auto& [id, ttl] : ttls_)
    if (!std::binary_search(ids.begin(), ids.end(), id)) ended_.insert(id);
  for (const int64_t id : ended_) ttls_.erase(id);
  listed_.clear();
  for (const int64_t id : ids)
    if (!ttls_.contains(id) && !used_.contains(id)) listed_.insert(id);
  // An earlier agent may have recorded leases that this one has never seen.
  if (!std::exchange(has_list_, true)) all_ = std::move(ids);
}

void LeaseTracker::collect() {
  std::vector<int64_t> ttls(asked_.size(), -1);
  env_.attempt("cannot look the leases up", [&] { ttls = lookup_.get(); });
  for (size_t i = 0; i < ttls.size(); ++i) {
    const int64_t id = asked_[i];
    listed_.erase(id);
    if (ttls[i] < 0) (asked_for_used_ ? used_ : listed_).insert(id);
    if (ttls[i] <= 0 || std::exchange(ttls_[id], ttls[i]) == ttls[i]) continue;
    granted_.push_back({id, ttls[i]});
    ended_.erase(id);
  }
  asked_.clear();
  asked_for_used_ = false;
  if (std::count(ttls.begin(), ttls.end(), -1) == 0) return;
  ++env_.progress.errors;
  retry_at_ = env_.clock.steady_ns() + kSecond;
}

void LeaseTracker::advance() {
  constexpr size_t kRound = 1024;
  if (is_ready(lookup_)) collect();
  if (lookup_.valid() || env_.clock.steady_ns() < retry_at_) return;
  knows_first_list_ |= has_list_ && listed_.empty();
  asked_for_used_ = !used_.empty();
  for (Ids* ids : {&used_, &listed_})
    while (!ids->empty() && asked_.size() < kRound) asked_.push_back(ids->extract(ids->begin()).value());
  if (!asked_.empty()) lookup_ = std::async(env_.launch, [this] { return source_.granted_ttls(asked_); });
}

void LeaseTracker::drain() {
  const int64_t deadline = env_.clock.steady_ns() + 2 * kSecond;
  for (advance(); lookup_.valid() && env_.clock.steady_ns() < deadline; advance())
    lookup_.wait_for(std::chrono::milliseconds(20));
}

bool LeaseTracker::take(backup::ChangeBatch& batch) {
  batch.granted = std::exchange(granted_, {});
  batch.ended.assign(ended_.begin(), ended_.end());
  ended_.clear();
  batch.all_leases = std::exchange(all_, std::nullopt);
  return knows_first_list_ && used_.empty() && !asked_for_used_;
}

}  // namespace quorate::ctl::archive
