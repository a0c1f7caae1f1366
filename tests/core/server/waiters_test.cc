// What becomes of requests that are handed to a leader.
#include "server/replication/waiters.h"

#include <gtest/gtest.h>

#include "server/state/applier.h"

namespace quorate::server {
namespace {

plugin::Buffer entry() { return encode_entry(EntryKind::kPut, "request"); }

TEST(Waiters, ARefusedRequestComesBack) {
  Waiters waiters(1, 100);
  const auto marked = waiters.handed_over(Term(2), {.entry = entry()});
  EXPECT_FALSE(waiters.maybe_taken(marked.request));
  EXPECT_TRUE(waiters.take_back(marked.request).has_value());
  EXPECT_EQ(waiters.size(), 0u);
}

// The answer to the first try was lost: the second one's refusal says nothing about it.
TEST(Waiters, WhatWasHandedOverTwiceDoesNot) {
  Waiters waiters(1, 100);
  const auto marked = waiters.handed_over(Term(2), {.entry = entry()});
  EXPECT_EQ(waiters.again(marked.request)->request, marked.request);
  EXPECT_TRUE(waiters.maybe_taken(marked.request));
  EXPECT_FALSE(waiters.take_back(marked.request).has_value());
  // Only a newer leader's first entry proves that it is gone.
  EXPECT_TRUE(waiters.lost(Term(2)).empty());
  EXPECT_EQ(waiters.lost(Term(3)).size(), 1u);
}

TEST(Waiters, ItsEntryFindsWhoWaits) {
  Waiters waiters(1, 100);
  const auto marked = waiters.handed_over(Term(2), {.entry = entry(), .waiter = [](Outcome&) {}});
  (void)waiters.again(marked.request);
  EXPECT_TRUE(waiters.take({Term(2), Index(7), raft::EntryType::kNormal, marked.entry}).has_value());
  EXPECT_FALSE(waiters.take({Term(2), Index(8), raft::EntryType::kNormal, marked.entry}).has_value());
}

TEST(OverdueWaiters, AreKeptWithinLimitsOfMemoryTimeAndTerm) {
  Waiters waiters(1, 1);
  const auto forward = [&](size_t bytes) {
    Pending pending{.entry = encode_entry(EntryKind::kTxn, std::string(bytes, 'x')),
                    .expires_ns = 1,
                    .awaits_late_outcome = true};
    return waiters.handed_over(Term(1), std::move(pending)).request;
  };
  const uint64_t request = forward(10);
  EXPECT_TRUE(waiters.expired(1).empty());
  EXPECT_FALSE(waiters.again(request)) << "an expired request was forwarded again";
  EXPECT_TRUE(waiters.lost(Term(1)).empty());
  EXPECT_EQ(waiters.lost(Term(2)).size(), 1u);

  for (int i = 0; i < 10; ++i) forward(1'000'000);
  EXPECT_EQ(waiters.expired(1).size(), 2u);
  EXPECT_EQ(waiters.expired(601'000'000'000).size(), 8u);
  EXPECT_FALSE(waiters.has_overdue());
}

}  // namespace
}  // namespace quorate::server
