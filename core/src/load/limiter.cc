#include "load/limiter.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "load/names.h"

namespace quorate::load {
namespace {

enum Resource : size_t { kReads, kWrites, kBytes };
constexpr std::array<std::string_view, 3> kResourceNames = {"reads", "writes", "bytes"};
constexpr std::array kRates = {&CallerLimit::reads, &CallerLimit::writes, &CallerLimit::bytes};

constexpr uint64_t kReportIntervalNs = 60'000'000'000;
// Keeps sums of times far from overflow, whatever the rate.
constexpr int64_t kMaxDebtNs = 86'400'000'000'000;

int64_t cost_ns(int64_t amount, double rate) {
  const auto max_cost = static_cast<double>(kMaxDebtNs);
  return static_cast<int64_t>(std::clamp(static_cast<double>(amount) * 1e9 / rate, -max_cost, max_cost));
}

// Adds `amount`, which is negative for a refund, to what the caller has to pay for.
void charge(int64_t* paid_at_ns, uint64_t now_ns, const CallerLimit& limit, Resource resource,
            int64_t amount) {
  const std::optional<double>& rate = limit.*kRates[resource];
  if (!rate || *rate <= 0) return;
  const auto now = static_cast<int64_t>(now_ns);
  const int64_t cost = cost_ns(amount, *rate);
  const int64_t earliest = now - static_cast<int64_t>(Limiter::kBurstNs);
  // A limit that only reports does not slow its caller down, whose debt would grow for as long as that lasts.
  const int64_t latest = now + (limit.enforce ? kMaxDebtNs : static_cast<int64_t>(Limiter::kMaxDelayNs));
  *paid_at_ns = std::clamp(std::max(*paid_at_ns, earliest) + cost, earliest, latest);
}

uint64_t wait_for(int64_t paid_at_ns, uint64_t now_ns, const std::optional<double>& rate) {
  if (!rate) return 0;
  if (*rate <= 0) return UINT64_MAX;
  const auto now = static_cast<int64_t>(now_ns);
  return paid_at_ns > now ? static_cast<uint64_t>(paid_at_ns - now) : 0;
}

bool has_share(int64_t due_ns, uint64_t now_ns, const CallerLimit& limit) {
  return wait_for(due_ns, now_ns, limit.bytes) == 0;
}

// Call it before the bytes are charged to `paid_at_ns`. Without a debt a stream may use the whole rate, so
// only its latest bytes count against its share then.
void charge_share(int64_t* due_ns, int64_t paid_at_ns, uint64_t now_ns, const CallerLimit& limit,
                  int64_t bytes) {
  constexpr int64_t kShares = 3;
  constexpr int64_t kSavedNs = 200'000'000;  // more than the time between two attempts of a stream
  const double rate = limit.bytes.value_or(0);
  if (!limit.enforce || rate <= 0 || bytes == 0) return;
  const auto now = static_cast<int64_t>(now_ns);
  *due_ns = (paid_at_ns > now ? std::max(*due_ns, now - kSavedNs) : now) + kShares * cost_ns(bytes, rate);
}

// Until one of a caller's lists has completed, only a few begin at once.
int64_t estimate(const CallerLimit& limit, const Demand& demand, uint64_t previous_bytes) {
  constexpr double kFirstListsPerSecond = 8, kMaxGuess = 1e12;
  if (previous_bytes != 0 || !demand.is_list || !limit.enforce) return static_cast<int64_t>(previous_bytes);
  return static_cast<int64_t>(std::min(limit.bytes.value_or(0) / kFirstListsPerSecond, kMaxGuess));
}

}  // namespace

void Limiter::set_limits(CallerLimits limits) {
  *this = Limiter();
  limits_ = std::move(limits);
  for (size_t i = 0; i < limits_.limits.size(); ++i) {
    const CallerLimit& limit = limits_.limits[i];
    if (limit.subject == CallerLimit::Subject::kAddress) continue;
    const auto names = limit.subject == CallerLimit::Subject::kUser ? &Identities::users : &Identities::roles;
    (all_.*names).emplace(limit.name, i);
    if (limit.enforce) (enforced_.*names).emplace(limit.name, i);
  }
}

Limiter::Bucket& Limiter::Buckets::of(std::string_view caller, uint64_t now_ns) {
  if (const auto at = named.find(caller); at != named.end()) return at->second;
  if (named.size() >= kMaxCallers && now_ns >= next_sweep_ns) {
    next_sweep_ns = now_ns + kBurstNs;
    std::erase_if(named, [now = static_cast<int64_t>(now_ns)](const auto& item) {
      return std::ranges::max(item.second.paid_at_ns) <= now;
    });
  }
  return named.size() < kMaxCallers ? named[std::string(caller)] : shared;
}

size_t Limiter::Identities::find_role(const Client& client) {
  constexpr size_t kFewRoles = 4;
  if (roles.empty()) return SIZE_MAX;
  const bool is_cached = client.roles_version != 0 && client.roles.size() > kFewRoles;
  if (is_cached) {
    if (std::exchange(roles_version, client.roles_version) != client.roles_version) found_roles.clear();
    if (const auto at = found_roles.find(client.user); at != found_roles.end()) return at->second;
  }
  size_t first = SIZE_MAX;
  for (const std::string& role : client.roles) {
    if (const auto at = roles.find(role); at != roles.end()) first = std::min(first, at->second);
  }
  if (is_cached) found_roles.emplace(client.user, first);
  return first;
}

// The user's own limit, else the first for one of its roles, else that for any user.
size_t Limiter::Identities::find(const Client& client) {
  if (client.user.empty()) return SIZE_MAX;
  if (const auto own = users.find(client.user); own != users.end()) return own->second;
  if (const size_t first = find_role(client); first != SIZE_MAX) return first;
  const auto any = users.find(CallerLimit::kAnyUser);
  return any == users.end() ? SIZE_MAX : any->second;
}

Limiter::Matches Limiter::match(uint64_t now_ns, const Client& client) {
  Matches matches;
  // True: that limit only reports.
  const auto add = [&](size_t slot, size_t index, std::string_view caller) {
    if (index == SIZE_MAX) return false;
    matches[slot] = {&limits_.limits.at(index), &buckets_[slot].of(caller, now_ns)};
    return !matches[slot].limit->enforce;
  };
  const auto by_address = [&](const auto& find) {
    return find ? find(client.address).value_or(SIZE_MAX) : SIZE_MAX;
  };
  const std::string_view user = client.user.substr(0, kMaxCallerBytes);
  if (add(0, all_.find(client), user)) add(2, enforced_.find(client), user);
  if (add(1, by_address(limits_.find_address), client.address))
    add(3, by_address(limits_.find_enforced_address), client.address);
  return matches;
}

void Limiter::report(uint64_t now_ns, const Match& match, std::string_view what, Verdict* verdict) {
  Bucket& bucket = *match.bucket;
  bucket.exceeded_ns = std::max<uint64_t>(now_ns, 1);
  bucket.is_enforced = match.limit->enforce;
  if (verdict->is_news || (verdict->exceeded != nullptr && !match.limit->enforce)) return;
  verdict->exceeded = match.limit;
  verdict->what = what;
  verdict->is_news = bucket.reported_ns == 0 || now_ns >= bucket.reported_ns + kReportIntervalNs;
  if (verdict->is_news) bucket.reported_ns = bucket.exceeded_ns;
}

Verdict Limiter::acquire(uint64_t now_ns, const Client& client, const Demand& demand, uint64_t max_wait_ns,
                         Estimates* estimates) {
  const Matches matches = match(now_ns, client);
  const Resource kind = demand.is_write ? kWrites : kReads;
  Verdict verdict;
  for (const Match& match : matches) {
    if (match.limit == nullptr) continue;
    for (const Resource resource : {kind, kBytes}) {
      const uint64_t wait =
          wait_for(match.bucket->paid_at_ns[resource], now_ns, match.limit->*kRates[resource]);
      if (wait != 0) report(now_ns, match, kResourceNames[resource], &verdict);
      if (match.limit->enforce) verdict.wait_ns = std::max(verdict.wait_ns, wait);
    }
  }
  verdict.is_allowed = verdict.wait_ns <= max_wait_ns;
  if (!verdict.is_allowed) return verdict;

  for (size_t i = 0; i < matches.size(); ++i) {
    const auto [limit, bucket] = matches[i];
    if (limit == nullptr) continue;
    (*estimates)[i] = estimate(*limit, demand, bucket->response_bytes[demand.is_list ? 1 : 0]);
    charge(&bucket->paid_at_ns[kind], now_ns, *limit, kind, 1);
    charge(&bucket->paid_at_ns[kBytes], now_ns, *limit, kBytes,
           static_cast<int64_t>(demand.request_bytes) + (*estimates)[i]);
  }
  return verdict;
}

Verdict Limiter::revise(uint64_t now_ns, const Client& client, const Demand& demand, uint64_t response_bytes,
                        bool is_stream, Estimates* estimates) {
  const Matches matches = match(now_ns, client);
  const auto bytes = static_cast<int64_t>(response_bytes);
  const auto is_underestimated = [&](size_t i) {
    return matches[i].limit != nullptr && (*estimates)[i] >= 0 &&
           bytes > (is_stream ? 1 : 2) * (*estimates)[i];
  };
  Verdict verdict;
  for (size_t i = 0; i < matches.size(); ++i) {
    if (!is_underestimated(i)) continue;
    const auto [limit, bucket] = matches[i];
    bucket->response_bytes[demand.is_list ? 1 : 0] = response_bytes;
    if (!limit->enforce ||
        wait_for(bucket->paid_at_ns[kBytes], now_ns, limit->bytes) <= (is_stream ? 0 : kBurstNs))
      continue;
    if (is_stream && has_share(bucket->stream_due_ns, now_ns, *limit)) continue;
    report(now_ns, matches[i], kResourceNames[kBytes], &verdict);
    verdict.is_allowed = false;
  }
  for (size_t i = 0; verdict.is_allowed && i < matches.size(); ++i) {
    if (!is_underestimated(i)) continue;
    const auto [limit, bucket] = matches[i];
    const int64_t excess = bytes - std::exchange((*estimates)[i], bytes);
    if (is_stream) charge_share(&bucket->stream_due_ns, bucket->paid_at_ns[kBytes], now_ns, *limit, excess);
    charge(&bucket->paid_at_ns[kBytes], now_ns, *limit, kBytes, excess);
  }
  return verdict;
}

Verdict Limiter::acquire_bytes(uint64_t now_ns, const Client& client, uint64_t bytes) {
  const Matches matches = match(now_ns, client);
  Verdict verdict;
  for (const Match& match : matches) {
    if (match.limit == nullptr || wait_for(match.bucket->paid_at_ns[kBytes], now_ns, match.limit->bytes) == 0)
      continue;
    report(now_ns, match, kResourceNames[kBytes], &verdict);
    if (match.limit->enforce && !has_share(match.bucket->replay_due_ns, now_ns, *match.limit))
      verdict.is_allowed = false;
  }
  for (const auto [limit, bucket] : matches) {
    if (limit == nullptr || !verdict.is_allowed) continue;
    charge_share(&bucket->replay_due_ns, bucket->paid_at_ns[kBytes], now_ns, *limit,
                 static_cast<int64_t>(bytes));
    charge(&bucket->paid_at_ns[kBytes], now_ns, *limit, kBytes, static_cast<int64_t>(bytes));
  }
  return verdict;
}

uint64_t Limiter::max_batch_bytes(uint64_t now_ns, const Client& client) {
  constexpr double kSeconds = kMaxDelayNs / 2e9;
  uint64_t bytes = UINT64_MAX;
  for (const auto [limit, bucket] : match(now_ns, client)) {
    if (limit != nullptr && limit->enforce && limit->bytes)
      bytes = std::min(bytes, static_cast<uint64_t>(std::clamp(*limit->bytes * kSeconds, 1.0, 1e18)));
  }
  return bytes;
}

void Limiter::settle(uint64_t now_ns, const Client& client, const Demand& demand, const Estimates& estimates,
                     uint64_t response_bytes) {
  const Matches matches = match(now_ns, client);
  for (size_t i = 0; i < matches.size(); ++i) {
    const auto [limit, bucket] = matches[i];
    if (limit == nullptr) continue;
    // Also from a call that began before the limit, so that a flood's first calls under it are estimated.
    if (response_bytes != 0) bucket->response_bytes[demand.is_list ? 1 : 0] = response_bytes;
    if (estimates[i] < 0) continue;
    charge(&bucket->paid_at_ns[kBytes], now_ns, *limit, kBytes,
           static_cast<int64_t>(response_bytes) - estimates[i]);
  }
}

Verdict Limiter::check_watch(uint64_t now_ns, const Client& client, uint64_t of_user, uint64_t of_address) {
  const Matches matches = match(now_ns, client);
  const std::array<uint64_t, 2> open = {of_user, of_address};
  Verdict verdict;
  for (size_t i = 0; i < matches.size(); ++i) {
    const CallerLimit* limit = matches[i].limit;
    if (limit == nullptr || open[i % 2] < limit->watches.value_or(UINT64_MAX)) continue;
    report(now_ns, matches[i], "watches", &verdict);
    if (limit->enforce) verdict.is_allowed = false;
  }
  return verdict;
}

uint64_t Limiter::exceeded_since(uint64_t since_ns, bool enforced) const {
  const auto has_exceeded = [&](const Bucket& bucket) {
    return bucket.exceeded_ns > since_ns && bucket.is_enforced == enforced;
  };
  uint64_t count = 0;
  for (const Buckets& buckets : buckets_) {
    count += has_exceeded(buckets.shared) ? 1 : 0;
    for (const auto& [name, bucket] : buckets.named) count += has_exceeded(bucket) ? 1 : 0;
  }
  return count;
}

}  // namespace quorate::load
