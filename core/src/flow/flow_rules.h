// Who may use the memory of connections, as pure functions of a connection's usage, the totals of its pool
// and the limits (ADR 37). All sizes are in bytes.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

namespace quorate::flow {

struct Limits {
  // Not all memory is charged: with the rest, a connection stays below 32 MiB.
  uint64_t connection_budget = 24u << 20;
  uint64_t total_budget = 512u << 20;
  // A connection may hold this much even when the total budget is used up.
  uint64_t fair_share = 1u << 20;
  // Responses that all clients together have not read. Beyond it, large ones go only to clients that read.
  uint64_t unread_budget = 2u << 20;
  uint64_t review_ns = 250'000'000;
};

// What is fixed for the lifetime of a connection.
struct Terms {
  bool is_client = false;  // only clients are throttled and closed
  uint64_t budget = 0;     // 0: Limits::connection_budget, plus what `max_message` has beyond the usual
  uint64_t max_message = 0;
  uint32_t max_calls = 0;  // 0 or UINT32_MAX: the default, which grows with the long-lived calls
};

struct Usage {
  uint64_t charged = 0;
  uint64_t kept = 0;     // the part of `charged` that no reading frees, such as watches
  uint64_t blocked = 0;  // queued for a socket that is full
  uint64_t granted = 0;  // reserved for responses that are being produced
  uint64_t planned = 0;  // the outlines of large transactions' responses
  uint64_t open_calls = 0, long_lived_calls = 0;
  uint64_t sent = 0;       // to its socket, ever
  uint64_t allowance = 0;  // may be unread beyond Limits::unread_budget
};

// The sums over a pool's connections.
struct Totals {
  uint64_t charged = 0, unread = 0, granted = 0, planned = 0;
  bool operator==(const Totals&) const = default;
};

enum class Refusal : uint8_t {
  kNone,
  kTooLarge,  // no reading can make it fit
  kConnection,
  kTotal,
  kUnread,
};

// A refusal can end when the connection's own usage changes, or when a total falls below its mark here.
struct Marks {
  uint64_t charged = 0, unread = 0, planned = 0;  // 0: that total does not matter
};

struct Verdict {
  Refusal refusal = Refusal::kNone;
  Marks marks;
  bool is_allowed() const { return refusal == Refusal::kNone; }
};

// What the periodic review knows of a client.
struct Reader {
  uint64_t peak_unread = 0;             // since its last progress
  bool has_progressed = false;          // since the last review
  uint64_t lowest_unread = UINT64_MAX;  // at the reviews since it was last granted a large response
  // Counted in reviews, so that time in which the loop stands still does not count.
  uint32_t stalled_reviews = 0, throttled_reviews = 0;
};

namespace rules {

inline constexpr uint64_t kLargeResponse = 8u << 10;
inline constexpr uint64_t kLittleUnread = 4u << 10;
// An I/O thread may keep less than this unreported for a while.
inline constexpr uint64_t kUnreportedBytes = 3u << 10;
inline constexpr uint64_t kSmallResponsesMargin = 64u << 10;  // which large responses leave free
inline constexpr uint64_t kIdleCallBytes = 1024;              // what a transport charges for an open call
inline constexpr uint64_t kNewCallBytes = 1700;               // the same with a small request
inline constexpr uint64_t kDefaultMaxCalls = 10'000;
inline constexpr uint64_t kAllowanceStep = 256u << 10, kProvenReaderAllowance = 2u << 20;
inline constexpr uint32_t kThrottledReviews = 2, kStalledReviews = 20;

constexpr uint64_t minus(uint64_t a, uint64_t b) { return a - std::min(a, b); }
constexpr uint64_t distance(uint64_t a, uint64_t b) { return std::max(a, b) - std::min(a, b); }
constexpr Marks highest(const Marks& a, const Marks& b) {
  return {std::max(a.charged, b.charged), std::max(a.unread, b.unread), std::max(a.planned, b.planned)};
}

// Short calls may as well wait in the client; watches would wait there for ever.
constexpr uint64_t max_calls(const Terms& terms, const Usage& usage) {
  constexpr uint64_t kMaxLongLived = 100'000, kStep = 1000;
  if (terms.max_calls != 0 && terms.max_calls != UINT32_MAX) return terms.max_calls;
  return kDefaultMaxCalls + std::min(usage.long_lived_calls, kMaxLongLived) / kStep * kStep;
}

// Allowing more calls or larger messages than usual also allows the memory for them.
constexpr uint64_t budget(const Limits& limits, const Terms& terms, const Usage& usage) {
  constexpr uint64_t kUsualMessage = 2u << 20;
  const uint64_t base =
      terms.budget != 0 ? terms.budget : limits.connection_budget + minus(terms.max_message, kUsualMessage);
  return base + kNewCallBytes * minus(max_calls(terms, usage), kDefaultMaxCalls);
}

// Whether what is charged now is within the budgets. `total` includes the connection's own charges.
constexpr bool may_charge(const Limits& limits, const Terms& terms, const Usage& usage, uint64_t total) {
  constexpr uint64_t kMaxKept = 27u << 20;  // 100,000 watches with keys of up to 95 bytes
  const uint64_t own = budget(limits, terms, usage), kept = std::min(usage.kept, usage.charged);
  return usage.charged - kept <= own && kept <= std::max(own, kMaxKept) &&
         (total <= limits.total_budget || usage.charged <= limits.fair_share);
}

// Responses that wait for the client, without the calls themselves. A little counts as nothing.
constexpr uint64_t unread(const Terms& terms, const Usage& usage) {
  const uint64_t bytes = minus(usage.charged + usage.blocked, usage.kept + kIdleCallBytes * usage.open_calls);
  return terms.is_client && bytes > kLittleUnread ? bytes : 0;
}

// It was sent more than socket buffers hold.
constexpr bool is_proven_reader(const Usage& usage) { return usage.sent > 8u << 20; }

// What a response that goes out in pieces asks for in each turn. A turn may cost a second in a long queue, or
// reading a record again, so it grows with what the client has taken.
constexpr uint64_t turn_bytes(const Usage& usage, uint64_t min_bytes) {
  constexpr uint64_t kMaxBytes = 128u << 10;
  return std::max(min_bytes, std::min(usage.sent / 16, kMaxBytes));
}

// Clients' responses leave the last quarter of the total to requests, new watches and each fair share.
constexpr uint64_t response_budget(const Limits& limits, const Terms& terms) {
  return terms.is_client ? limits.total_budget / 4 * 3 : limits.total_budget;
}

// By the connection's own budget. The calls that the client may still make need their part of it, because
// ten thousand requests get their first responses while most of them are on their way.
constexpr Refusal fit_connection(const Limits& limits, const Terms& terms, const Usage& usage,
                                 uint64_t bytes) {
  constexpr uint64_t kCallsGrowth = 2u << 20;  // by trailers and the like
  const uint64_t own = budget(limits, terms, usage), kept = std::min(usage.kept, usage.charged);
  const uint64_t free = std::max(minus(own, kept), own / 4), held = usage.charged - kept + usage.granted;
  if (bytes > free - free / 3) return Refusal::kTooLarge;
  if (held <= std::min(limits.fair_share, free / 3)) return Refusal::kNone;
  const uint64_t calls = kNewCallBytes * minus(max_calls(terms, usage), usage.open_calls) + kCallsGrowth;
  const uint64_t margin = bytes >= kLargeResponse ? kSmallResponsesMargin : 0;
  return held + bytes + margin + std::min(calls, free * 2 / 3) <= free ? Refusal::kNone
                                                                       : Refusal::kConnection;
}

constexpr Verdict may_respond(const Limits& limits, const Terms& terms, const Usage& usage,
                              const Totals& totals, uint64_t bytes) {
  const bool is_large = bytes >= kLargeResponse;
  const uint64_t shared = response_budget(limits, terms);
  const uint64_t with_margin = bytes + (is_large ? kSmallResponsesMargin : 0);
  if (bytes > shared && with_margin > limits.fair_share) return {Refusal::kTooLarge};
  if (const Refusal own = fit_connection(limits, terms, usage, bytes); own != Refusal::kNone) return {own};

  const uint64_t total = totals.charged + totals.granted + bytes;
  if (total > limits.total_budget && usage.charged + usage.granted + bytes > limits.fair_share)
    return {Refusal::kTotal, {.charged = minus(limits.total_budget + 1, bytes)}};
  if (!terms.is_client) return {};
  const uint64_t own_unread = unread(terms, usage) + usage.granted;
  const uint64_t mark = total > shared ? minus(shared + 1, bytes) : 0;
  if (total > shared && own_unread + with_margin > limits.fair_share)
    return {Refusal::kTotal, {.charged = mark}};

  if (!is_large || totals.unread + totals.granted <= limits.unread_budget) return {};
  const uint64_t allowance = std::max(usage.allowance, is_proven_reader(usage) ? kProvenReaderAllowance : 0);
  if (usage.blocked == 0 && own_unread <= (total > shared ? 0 : allowance)) return {};
  return {Refusal::kUnread, {.charged = mark, .unread = limits.unread_budget + 1}};
}

// A connection may always have one outline.
constexpr Verdict may_plan(const Limits& limits, const Usage& usage, const Totals& totals, uint64_t bytes) {
  if (usage.planned == 0 || totals.planned + bytes <= limits.unread_budget) return {};
  return {Refusal::kUnread, {.planned = minus(limits.unread_budget + 1, bytes)}};
}

constexpr bool has_fallen_below(const Totals& totals, const Marks& marks) {
  return totals.charged + totals.granted < marks.charged || totals.unread + totals.granted < marks.unread ||
         totals.planned < marks.planned;
}

// How far core may write ahead of an I/O thread. If the client stops reading, all of that stays in memory.
constexpr uint64_t output_window(const Limits& limits, const Usage& usage, const Totals& totals) {
  constexpr uint64_t kMaxBytes = 512u << 10;  // what a thread can send to one client in an iteration
  if (usage.blocked != 0 || totals.charged > limits.total_budget / 2) return 0;
  if (totals.unread > limits.unread_budget && !is_proven_reader(usage)) return 0;
  return usage.sent >= kMaxBytes ? kMaxBytes : 0;
}

constexpr bool is_well_below(uint64_t bytes, uint64_t before) {
  constexpr uint64_t kProgressBytes = 64u << 10;
  return bytes + std::min(before / 8, kProgressBytes) <= before;
}

// The client now has `bytes` unread. A few small responses that pass a stalled stream are no progress.
constexpr Reader observe(Reader reader, uint64_t bytes) {
  const bool has_fallen = is_well_below(bytes, reader.peak_unread);
  reader.peak_unread = has_fallen ? bytes : std::max(reader.peak_unread, bytes);
  reader.has_progressed = reader.has_progressed || has_fallen;
  return reader;
}

// `is_starved`: even a response within the fair share waits for the total budget. Its own watches can keep a
// client in that state, with nothing to read.
constexpr bool is_stalled(const Limits& limits, const Usage& usage, uint64_t unread_bytes,
                          bool has_progressed, bool is_starved) {
  return unread_bytes != 0 ? !has_progressed : is_starved && usage.charged > limits.fair_share;
}

// Throttled clients get a higher allowance one at a time, the lowest rank first. One that has had a raise or
// has waited for long is probably frozen, and many of those must not delay a newcomer.
using Rank = std::pair<uint64_t, uint32_t>;
constexpr Rank rank_for_allowance(const Usage& usage, const Reader& reader) {
  return {usage.allowance, reader.throttled_reviews};
}

// Once memory has been short, stalled clients are closed until the total is down to this. `mark` is the
// lowest that a waiting response needs; 0: none waits.
constexpr uint64_t shortage_target(const Limits& limits, uint64_t mark) {
  return mark == 0 ? limits.total_budget / 2 : std::min(limits.total_budget / 2, mark - 1);
}

// One that has nothing to read is served again as soon as there is any space.
constexpr bool must_close(const Limits& limits, uint64_t total, uint64_t target, uint64_t unread_bytes) {
  return total > (unread_bytes != 0 ? target : minus(limits.total_budget, limits.fair_share));
}

}  // namespace rules
}  // namespace quorate::flow
