#include "lease/lessor.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/buggify.h"

namespace quorate::lease {
namespace {
constexpr uint64_t kSecond = 1'000'000'000;
}

// Clocks of the loop minus the stalls so far: a deadline set before a stall moves by exactly its length.
uint64_t Lessor::deadline(uint64_t now_ns, int64_t ttl_seconds) const {
  return now_ns - stalled_ns_ + static_cast<uint64_t>(ttl_seconds) * kSecond;
}

void Lessor::schedule(LeaseId id, Lease& lease, uint64_t now_ns) {
  lease.deadline_ns = deadline(now_ns, lease.ttl_seconds);
  due_.push({lease.deadline_ns, id});
}

void Lessor::grant(LeaseId id, int64_t ttl_seconds, uint64_t now_ns) {
  auto [at, added] = leases_.try_emplace(id);
  QUORATE_ASSERT(added, "a lease is granted twice");
  at->second.ttl_seconds = ttl_seconds;
  list_in_use_.reset();
  if (leading_) schedule(id, at->second, now_ns);
}

void Lessor::copy_grant(LeaseId id, int64_t ttl_seconds) {
  QUORATE_ASSERT(!leading_, "a standby keeps no deadlines");
  leases_[id].ttl_seconds = ttl_seconds;
  list_in_use_.reset();
}

std::vector<LeaseId> Lessor::ids() const {
  std::vector<LeaseId> ids;
  ids.reserve(leases_.size());
  for (const auto& lease : leases_) ids.push_back(lease.first);
  std::sort(ids.begin(), ids.end());
  return ids;
}

void Lessor::revoke(LeaseId id) {
  const size_t removed = leases_.erase(id);
  QUORATE_ASSERT(removed == 1, "an unknown lease is revoked");
  keys_change(id);
  list_in_use_.reset();
  // Its entry stays in the heap until its deadline, which may be years away.
  constexpr size_t kSpareEntries = 1024;
  if (due_.size() <= 4 * leases_.size() + kSpareEntries) return;
  due_ = {};
  for (const LeaseId live : ids()) {
    if (const Lease& lease = leases_.at(live); !lease.revoking) due_.push({lease.deadline_ns, live});
  }
}

void Lessor::move_key(std::string_view key, LeaseId from, LeaseId to) {
  if (from == to) return;
  keys_change(from);
  keys_change(to);
  if (auto at = leases_.find(from); from != 0 && at != leases_.end()) {
    auto found = at->second.keys.find(key);
    if (found != at->second.keys.end()) at->second.keys.erase(found);
  }
  if (auto at = leases_.find(to); to != 0 && at != leases_.end()) at->second.keys.emplace(key);
}

std::optional<Checkpoint> Lessor::checkpoint(LeaseId id) const {
  const auto at = leases_.find(id);
  if (at == leases_.end() || at->second.checkpoint_since == 0) return std::nullopt;
  return Checkpoint{id, at->second.checkpoint_seconds, at->second.checkpoint_since};
}

bool Lessor::apply_checkpoint(const Checkpoint& proposed, uint64_t index, uint64_t now_ns) {
  const auto at = leases_.find(proposed.id);
  if (at == leases_.end()) return false;
  Lease& lease = at->second;
  if (proposed.remaining_seconds == 0) return std::exchange(lease.checkpoint_since, 0) != 0;
  // The lease may have been renewed, or revoked and granted again, since the leader measured its time. That
  // time is therefore trusted only if the lease has had the same checkpoint throughout.
  if (lease.checkpoint_since == 0) {
    const int64_t seconds = lease.ttl_seconds;
    restore_checkpoint({proposed.id, seconds, index}, now_ns);
    return true;
  }
  if (proposed.since != lease.checkpoint_since || proposed.remaining_seconds >= lease.checkpoint_seconds)
    return false;
  lease.checkpoint_seconds = proposed.remaining_seconds;
  if (!leading_) lease.deadline_ns = std::min(lease.deadline_ns, deadline(now_ns, lease.checkpoint_seconds));
  return true;
}

// A leader's own deadline is exact, so it stays.
void Lessor::restore_checkpoint(const Checkpoint& stored, uint64_t now_ns) {
  Lease& lease = leases_.at(stored.id);
  lease.checkpoint_seconds = stored.remaining_seconds;
  lease.checkpoint_since = stored.since;
  if (!leading_) lease.deadline_ns = deadline(now_ns, stored.remaining_seconds);
}

std::vector<LeaseId> Lessor::to_checkpoint(int64_t short_ttl_seconds) const {
  std::vector<LeaseId> ids;
  for (const auto& [id, lease] : leases_) {
    if (lease.checkpoint_since != 0 || lease.ttl_seconds > short_ttl_seconds) ids.push_back(id);
  }
  return ids;
}

std::optional<Checkpoint> Lessor::next_checkpoint(LeaseId id, uint64_t now_ns) const {
  const auto at = leases_.find(id);
  if (!leading_ || at == leases_.end() || at->second.revoking) return std::nullopt;
  // Rounded up, and so never 0.
  return Checkpoint{id, remaining_seconds(id, now_ns) + 1, at->second.checkpoint_since};
}

void Lessor::lead(uint64_t now_ns) {
  leading_ = true;
  due_ = {};
  list_in_use_.reset();
  for (auto& [id, lease] : leases_) {
    lease.revoking = false;
    if (lease.checkpoint_since != 0) {
      due_.push({lease.deadline_ns, id});
    } else {
      schedule(id, lease, now_ns);
    }
  }
}

void Lessor::follow() {
  leading_ = false;
  due_ = {};
  list_in_use_.reset();
}

int64_t Lessor::renew(LeaseId id, uint64_t now_ns) {
  auto at = leases_.find(id);
  if (!leading_ || at == leases_.end() || at->second.revoking) return 0;
  list_in_use_.reset();
  at->second.deadline_ns =
      deadline(now_ns, at->second.ttl_seconds);  // its entry in the heap is looked at again
  return at->second.ttl_seconds;
}

void Lessor::release(LeaseId id) {
  if (--holds_.at(id) == 0) holds_.erase(id);
}

std::vector<LeaseId> Lessor::take_expired(uint64_t now_ns, size_t limit) {
  std::vector<LeaseId> expired;
  if (!leading_ || buggify("lease: a lease ends late")) return expired;
  if (buggify("lease: one lease ends at a time")) limit = 1;
  const uint64_t now = now_ns - stalled_ns_;
  while (!due_.empty() && due_.top().deadline_ns <= now && expired.size() < limit) {
    LeaseId id = due_.top().id;
    due_.pop();
    auto at = leases_.find(id);
    if (at == leases_.end() || at->second.revoking) continue;
    if (at->second.deadline_ns > now) {
      due_.push({at->second.deadline_ns, id});  // renewed meanwhile
      continue;
    }
    if (holds_.contains(id)) {
      due_.push({now + 1, id});
      continue;
    }
    at->second.revoking = true;
    expired.push_back(id);
  }
  return expired;
}

void Lessor::revoke_failed(LeaseId id) {
  auto at = leases_.find(id);
  if (at == leases_.end() || !at->second.revoking) return;
  at->second.revoking = false;
  if (leading_) due_.push({at->second.deadline_ns, id});
}

int64_t Lessor::granted_ttl(LeaseId id) const {
  auto at = leases_.find(id);
  return at == leases_.end() ? 0 : at->second.ttl_seconds;
}

int64_t Lessor::remaining_seconds(LeaseId id, uint64_t now_ns) const {
  auto at = leases_.find(id);
  if (at == leases_.end()) return 0;
  if (!leading_) return at->second.ttl_seconds;
  const uint64_t now = now_ns - stalled_ns_;
  return at->second.deadline_ns <= now ? 0 : static_cast<int64_t>((at->second.deadline_ns - now) / kSecond);
}

const Lessor::Keys* Lessor::keys(LeaseId id) const {
  auto at = leases_.find(id);
  return at == leases_.end() ? nullptr : &at->second.keys;
}

std::vector<LeaseId> Lessor::by_remaining_time() const {
  std::vector<std::pair<uint64_t, LeaseId>> order;
  order.reserve(leases_.size());
  for (const auto& [id, lease] : leases_) {
    order.emplace_back(leading_ ? lease.deadline_ns : static_cast<uint64_t>(lease.ttl_seconds), id);
  }
  std::sort(order.begin(), order.end());
  std::vector<LeaseId> ids;
  ids.reserve(order.size());
  for (const auto& [deadline, id] : order) ids.push_back(id);
  return ids;
}

Lessor::Bytes Lessor::encoded_keys(LeaseId id, std::string (*encode)(const Keys&)) {
  constexpr size_t kFewKeys = 64;  // are not worth an entry
  const Keys& keys = leases_.at(id).keys;
  if (keys.size() <= kFewKeys) return std::make_shared<const std::string>(encode(keys));
  std::erase_if(keys_in_use_, [](const auto& entry) { return entry.second.expired(); });
  std::weak_ptr<const std::string>& in_use = keys_in_use_[id];
  Bytes bytes = in_use.lock();
  if (bytes == nullptr) in_use = bytes = std::make_shared<const std::string>(encode(keys));
  return bytes;
}

Lessor::Bytes Lessor::encoded_list(std::string (*encode)(const std::vector<LeaseId>&)) {
  Bytes bytes = list_in_use_.lock();
  if (bytes == nullptr)
    list_in_use_ = bytes = std::make_shared<const std::string>(encode(by_remaining_time()));
  return bytes;
}

}  // namespace quorate::lease
