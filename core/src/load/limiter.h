// Decides whether a caller is within its limits on this member. It only computes; the server does the
// waiting.
//
// Each caller has a token bucket for reads, for writes and for bytes, kept as the time at which it has paid
// for what it was given. A call reserves its place at once, so waiting calls keep their order. The size of a
// response is not known then: the caller's previous one stands in for it until settle() is called.
//
// Such calls can keep a bucket in debt for ever. Replayed history and range streams, which reserve no place,
// may therefore each take a third of the rate even then. The caller's other calls pay for it.
//
// [loop]
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>

#include "quorate/caller_limits.h"

namespace quorate::load {

// Borrowed for a call of the Limiter.
struct Client {
  std::string_view user;  // empty: none
  std::span<const std::string> roles;
  std::string_view address;  // without a port
  // While it stays the same, so do the roles of each user. 0: they may differ from call to call.
  uint64_t roles_version = 0;
};

struct Demand {
  bool is_write = false;
  bool is_list = false;  // its response may be much larger than others
  uint64_t request_bytes = 0;
};

// What acquire() has charged for a response, by limit. Negative: nothing.
using Estimates = std::array<int64_t, 4>;
inline constexpr Estimates kNotCharged = {-1, -1, -1, -1};

struct Verdict {
  bool is_allowed = true;  // after wait_ns
  uint64_t wait_ns = 0;
  // Null: the caller is within its limits. Valid until set_limits().
  const CallerLimit* exceeded = nullptr;
  std::string_view what;  // "reads", "writes", "bytes" or "watches"
  bool is_news = false;   // this caller has not been reported in the last minute
};

class Limiter {
 public:
  static constexpr uint64_t kBurstNs = 1'000'000'000;  // so much of an unused allowance is saved
  static constexpr uint64_t kMaxDelayNs = 500'000'000;
  static constexpr size_t kMaxCallers = 8192;  // users, and as many addresses; further ones share a bucket

  // Forgets what callers have used.
  void set_limits(CallerLimits limits);
  bool is_active() const { return !limits_.limits.empty(); }
  bool names_identities() const { return !all_.users.empty() || !all_.roles.empty(); }
  const std::vector<CallerLimit>& limits() const { return limits_.limits; }

  // Charges the call, unless it would have to wait for longer than `max_wait_ns`.
  Verdict acquire(uint64_t now_ns, const Client& client, const Demand& demand, uint64_t max_wait_ns,
                  Estimates* estimates);
  // Raises the estimates to the size of a response that is not sent yet. Refuses it if it is far larger than
  // estimated, and such responses have used up the allowance meanwhile. For a stream, `response_bytes` is
  // the sum so far, and any excess is refused while the caller is in debt and the streams' share is used up.
  Verdict revise(uint64_t now_ns, const Client& client, const Demand& demand, uint64_t response_bytes,
                 bool is_stream, Estimates* estimates);
  // Charges replayed history, unless the caller is in debt and the replays' share is used up.
  Verdict acquire_bytes(uint64_t now_ns, const Client& client, uint64_t bytes);
  // The most to acquire at once, so that the debt only delays the caller's requests. UINT64_MAX: any amount.
  uint64_t max_batch_bytes(uint64_t now_ns, const Client& client);
  // Replaces the estimates with the size of the response.
  void settle(uint64_t now_ns, const Client& client, const Demand& demand, const Estimates& estimates,
              uint64_t response_bytes);
  // Whether the client may open another watch, beside those of its user and of its address.
  Verdict check_watch(uint64_t now_ns, const Client& client, uint64_t of_user, uint64_t of_address);

  // The callers that have exceeded a limit since then.
  uint64_t exceeded_since(uint64_t since_ns, bool enforced) const;

 private:
  struct Bucket {
    std::array<int64_t, 3> paid_at_ns = {INT64_MIN, INT64_MIN, INT64_MIN};  // reads, writes, bytes
    std::array<uint64_t, 2> response_bytes{};                               // by Demand::is_list
    uint64_t exceeded_ns = 0, reported_ns = 0;                              // 0: never
    // From these times on, that kind of stream may add to a debt.
    int64_t replay_due_ns = INT64_MIN, stream_due_ns = INT64_MIN;
    bool is_enforced = true;
  };
  struct Buckets {
    Bucket& of(std::string_view caller, uint64_t now_ns);
    std::map<std::string, Bucket, std::less<>> named;
    Bucket shared;
    uint64_t next_sweep_ns = 0;
  };
  struct Match {
    const CallerLimit* limit = nullptr;
    Bucket* bucket = nullptr;
  };

  using Matches = std::array<Match, std::tuple_size_v<Estimates>>;
  using Indexes = std::map<std::string, size_t, std::less<>>;  // in limits_, by name
  struct Identities {
    // These return an index, or SIZE_MAX.
    size_t find(const Client& client);
    size_t find_role(const Client& client);

    Indexes users, roles;
    Indexes found_roles;  // results of find_role() for users with many roles, as of roles_version
    uint64_t roles_version = 0;
  };

  // The limits for the client's identity and for its address; then, for each that only reports, the enforced
  // one that it would hide.
  Matches match(uint64_t now_ns, const Client& client);
  static void report(uint64_t now_ns, const Match& match, std::string_view what, Verdict* verdict);

  CallerLimits limits_;
  Identities all_, enforced_;
  std::array<Buckets, std::tuple_size_v<Estimates>> buckets_;  // as match()
};

}  // namespace quorate::load
