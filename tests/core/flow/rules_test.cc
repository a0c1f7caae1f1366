#include "flow/flow_rules.h"

#include <gtest/gtest.h>

namespace quorate::flow {
namespace {

constexpr uint64_t kK = 1u << 10, kM = 1u << 20;
constexpr Limits kLimits{.total_budget = 64 * kM};
constexpr Terms kClient{.is_client = true};

struct Row {
  const char* name;
  uint64_t bytes;
  Refusal expected;
  Usage usage;
  Totals totals;
  Terms terms = kClient;
};

constexpr Totals kThrottling{.charged = 3 * kM, .unread = 3 * kM};
constexpr Totals kShort{.charged = 49 * kM}, kFull{.charged = 65 * kM};

const Row kRows[] = {
    {"an idle connection", 16 * kM, Refusal::kNone},
    {"more than two thirds of its budget", 17 * kM, Refusal::kTooLarge},
    {"larger messages raise the budget", 17 * kM, Refusal::kNone, {}, {}, {true, 0, 32 * kM}},
    {"a response beside many watches", 4 * kM, Refusal::kNone, {.charged = 27 * kM, .kept = 27 * kM}},
    {"a larger one there", 5 * kM, Refusal::kTooLarge, {.charged = 27 * kM, .kept = 27 * kM}},
    {"more than responses may ever take", 49 * kM, Refusal::kTooLarge, {}, {}, {true, 128 * kM}},

    {"calls to come keep their part", 8 * kK, Refusal::kConnection, {.charged = 8 * kM - 64 * kK}},
    {"a small response passes them", kK, Refusal::kNone, {.charged = 8 * kM - 64 * kK}},
    {"but not without limit", kK, Refusal::kConnection, {.charged = 8 * kM}},
    {"grants count as held", 8 * kK, Refusal::kConnection, {.granted = 8 * kM}},
    {"calls that have come need no more", kM, Refusal::kNone, {.charged = 17 * kM, .open_calls = 10'000}},

    {"short: within the fair share", 512 * kK, Refusal::kNone, {}, kShort},
    {"short: beyond it", 2 * kM, Refusal::kTotal, {}, kShort},
    {"short: grants count", 2 * kM, Refusal::kTotal, {}, {.granted = 49 * kM}},
    {"short: a large one leaves a margin", 8 * kK, Refusal::kTotal, {.charged = kM - 64 * kK}, kShort},
    {"short: a small one uses it", kK, Refusal::kNone, {.charged = kM - 64 * kK}, kShort},
    {"short: watches are not unread", kK, Refusal::kNone, {.charged = 2 * kM, .kept = 2 * kM}, kShort},
    {"full: watches count", kK, Refusal::kTotal, {.charged = 2 * kM, .kept = 2 * kM}, kFull},
    {"full: the fair share", 512 * kK, Refusal::kNone, {}, kFull},
    {"short: a peer", 2 * kM, Refusal::kNone, {}, kShort, {}},
    {"full: a peer", 2 * kM, Refusal::kTotal, {}, kFull, {}},

    {"throttled: it has read everything", kM, Refusal::kNone, {.charged = 4 * kK}, kThrottling},
    {"throttled: it has not", 8 * kK, Refusal::kUnread, {.charged = 5 * kK}, kThrottling},
    {"throttled: it holds a grant", 8 * kK, Refusal::kUnread, {.granted = 8 * kK}, kThrottling},
    {"throttled: a small response", 8 * kK - 1, Refusal::kNone, {.charged = kM}, kThrottling},
    {"throttled: open calls", kM, Refusal::kNone, {.charged = 200 * kK, .open_calls = 200}, kThrottling},
    {"throttled: an allowance", kM, Refusal::kNone, {.charged = kM, .allowance = kM}, kThrottling},
    {"throttled: a proven reader", kM, Refusal::kNone, {.charged = 2 * kM, .sent = 9 * kM}, kThrottling},
    {"throttled: its socket is full", kM, Refusal::kUnread, {.blocked = 1, .sent = 9 * kM}, kThrottling},
    {"throttled and short: no allowance",
     8 * kK,
     Refusal::kUnread,
     {.charged = 5 * kK, .sent = 9 * kM},
     {.charged = 49 * kM, .unread = 49 * kM}},
    {"throttled: not a client", kM, Refusal::kNone, {.charged = kM, .blocked = 1}, kThrottling, {}},
};

TEST(FlowRules, DecideWhoMayRespond) {
  for (const Row& row : kRows) {
    const Verdict verdict = rules::may_respond(kLimits, row.terms, row.usage, row.totals, row.bytes);
    EXPECT_EQ(verdict.refusal, row.expected) << row.name;
    EXPECT_FALSE(rules::has_fallen_below(row.totals, verdict.marks)) << row.name << ": it would spin";
    if (row.expected == Refusal::kTotal || row.expected == Refusal::kUnread) {
      EXPECT_TRUE(rules::has_fallen_below({}, verdict.marks)) << row.name << ": nothing would wake it";
    }
  }
}

TEST(FlowRules, DecideWhoMayCharge) {
  const struct {
    const char* name;
    Usage usage;
    uint64_t total;
    bool expected;
  } rows[] = {
      {"its budget", {.charged = 24 * kM}, 24 * kM, true},
      {"beyond it", {.charged = 24 * kM + 1}, 25 * kM, false},
      {"watches come on top", {.charged = 51 * kM, .kept = 27 * kM}, 51 * kM, true},
      {"too many watches", {.charged = 28 * kM, .kept = 28 * kM}, 28 * kM, false},
      {"long-lived calls raise it", {.charged = 25 * kM, .long_lived_calls = 1000}, 25 * kM, true},
      {"the fair share of a full pool", {.charged = kM}, 65 * kM, true},
      {"beyond that", {.charged = kM + 1}, 65 * kM, false},
  };
  for (const auto& row : rows)
    EXPECT_EQ(rules::may_charge(kLimits, kClient, row.usage, row.total), row.expected) << row.name;
}

TEST(FlowRules, TurnsGrowWithWhatTheClientHasTaken) {
  EXPECT_EQ(rules::turn_bytes({.sent = 64 * kK}, 8 * kK), 8 * kK);
  EXPECT_EQ(rules::turn_bytes({.sent = kM}, 8 * kK), 64 * kK);
  EXPECT_EQ(rules::turn_bytes({.sent = 100 * kM}, 8 * kK), 128 * kK);
}

TEST(FlowRules, DecideWhoIsStalled) {
  const Reader behind = rules::observe({}, kM);
  EXPECT_FALSE(rules::observe(behind, kM - 10 * kK).has_progressed);
  EXPECT_TRUE(rules::observe(behind, kM - 64 * kK).has_progressed);
  EXPECT_TRUE(rules::is_stalled(kLimits, {}, kM, false, false));
  EXPECT_FALSE(rules::is_stalled(kLimits, {}, kM, true, true));
  EXPECT_TRUE(rules::is_stalled(kLimits, {.charged = 2 * kM}, 0, false, true));
  EXPECT_FALSE(rules::is_stalled(kLimits, {.charged = kM}, 0, false, true));
  EXPECT_EQ(rules::shortage_target(kLimits, 0), 32 * kM);
  EXPECT_EQ(rules::shortage_target(kLimits, 40 * kM), 32 * kM);
  EXPECT_TRUE(rules::must_close(kLimits, 33 * kM, 32 * kM, kM));
  EXPECT_FALSE(rules::must_close(kLimits, 32 * kM, 32 * kM, kM));
  EXPECT_FALSE(rules::must_close(kLimits, 63 * kM, 32 * kM, 0));
}

}  // namespace
}  // namespace quorate::flow
