#include "auth/login_limiter.h"

#include <algorithm>

#include "auth/digest.h"

namespace quorate::auth {
namespace {

// Half of what a member checks at a time for all addresses (server/rpc/limits.cc).
constexpr uint32_t kLocalPermits = 2, kExternalPermits = 8;
// After its budget is full again, a failure is remembered for so long.
constexpr uint64_t kMemoryNs = 60'000'000'000;
// Longer names and passwords count as equal, which makes the limits no weaker.
constexpr size_t kMaxDigestedBytes = 1024;

// Removes the entries that are `unused` whenever the map has doubled.
template <typename Map, typename Unused>
void sweep(Map* map, size_t* sweep_at, const Unused& unused) {
  constexpr size_t kMinEntries = 256;
  if (map->size() < *sweep_at) return;
  std::erase_if(*map, unused);
  *sweep_at = std::max(kMinEntries, 2 * map->size());
}

}  // namespace

LoginLimiter::Attempt::Attempt(std::string_view remote, std::string_view name, std::string_view password)
    : address(remote.substr(0, remote.rfind(':'))),
      of_name(digest_of(digest_of(address).append(name.substr(0, kMaxDigestedBytes)))),
      of_password(digest_of(std::string(of_name).append(password.substr(0, kMaxDigestedBytes)))) {}

bool LoginLimiter::allows(const Attempt& attempt) const {
  return !names_.is_used_up(attempt.of_name, now_ns()) &&
         !passwords_.is_used_up(attempt.of_password, now_ns());
}

std::shared_ptr<LoginLimiter::Queue> LoginLimiter::queue_of(const Attempt& attempt, bool external) {
  sweep(&queues_, &sweep_queues_at_, [](const auto& entry) { return entry.second.expired(); });
  const bool repeats = passwords_.has_failed(attempt.of_password, now_ns());
  std::weak_ptr<Queue>& known =
      queues_[std::string{external ? 'e' : 'l', repeats ? 'r' : 'n'} + attempt.address];
  std::shared_ptr<Queue> queue = known.lock();
  if (queue == nullptr) {
    const uint32_t permits = external ? kExternalPermits : kLocalPermits;
    known = queue = std::make_shared<Queue>(*executor_, repeats ? 1 : permits);
  }
  return queue;
}

void LoginLimiter::on_failure(const Attempt& attempt, Permit permit) {
  const uint64_t now = now_ns();
  if (!passwords_.has_failed(attempt.of_password, now)) names_.charge(attempt.of_name, now);
  passwords_.charge(attempt.of_password, now);
  if (!addresses_.is_used_up(attempt.address, now)) return addresses_.charge(attempt.address, now);
  if (permit) executor_->at(now + kDelayNs, [permit = std::move(permit)] {});
}

void LoginLimiter::drop_waiters() {
  for (const auto& [key, known] : queues_) {
    if (const std::shared_ptr<Queue> queue = known.lock()) queue->drop_waiters();
  }
}

bool LoginLimiter::Budgets::is_used_up(const std::string& key, uint64_t now_ns) const {
  const auto at = full_at_ns_.find(key);
  return at != full_at_ns_.end() && at->second > now_ns + (kBurst - 1) * kIntervalNs;
}

bool LoginLimiter::Budgets::has_failed(const std::string& key, uint64_t now_ns) const {
  const auto at = full_at_ns_.find(key);
  return at != full_at_ns_.end() && at->second + kMemoryNs > now_ns;
}

void LoginLimiter::Budgets::charge(const std::string& key, uint64_t now_ns) {
  sweep(&full_at_ns_, &sweep_at_, [now_ns](const auto& entry) { return entry.second + kMemoryNs <= now_ns; });
  uint64_t& at = full_at_ns_[key];
  at = std::max(at, now_ns) + kIntervalNs;
}

}  // namespace quorate::auth
