// The parts that both transports share, without a session.
#include <gtest/gtest.h>
#include <array>
#include <random>

#include "common/deadlines.h"
#include "common/deferred_calls.h"
#include "common/keep_alive.h"
#include "common/memory_ledger.h"
#include "support/fake_connection.h"

namespace quorate::transport::parts_test {
namespace {

TEST(KeepAlive, PingsAQuietPeerAndThenGivesItUp) {
  plugin::TransportLimits limits;
  limits.keepalive_interval_ns = 100;
  limits.keepalive_timeout_ns = 20;
  KeepAlive keep_alive;
  keep_alive.on_read(1000);
  EXPECT_EQ(keep_alive.next_ns(limits, false), 0u);
  EXPECT_EQ(keep_alive.action(limits, true, 1099), KeepAlive::Action::kNone);
  EXPECT_EQ(keep_alive.action(limits, true, 1100), KeepAlive::Action::kPing);
  keep_alive.on_ping_sent(limits, 1100);
  EXPECT_EQ(keep_alive.action(limits, false, 1120), KeepAlive::Action::kGiveUp);
  keep_alive.on_read(1119);
  EXPECT_EQ(keep_alive.next_ns(limits, true), 1219u);
}

TEST(KeepAlive, RefusesTheThirdEarlyPingUnlessThePeerWasServed) {
  KeepAlive keep_alive;
  for (uint64_t now_ns = 0; now_ns < 3; ++now_ns) EXPECT_TRUE(keep_alive.allows_ping(10, now_ns));
  keep_alive.on_served();
  for (uint64_t now_ns = 3; now_ns < 6; ++now_ns) EXPECT_TRUE(keep_alive.allows_ping(10, now_ns));
  EXPECT_TRUE(keep_alive.allows_ping(10, 15));
  EXPECT_FALSE(keep_alive.allows_ping(10, 16));
}

TEST(Deadlines, MoveTheTimerOnlyEarlier) {
  enum class Kind : uint8_t { kFirst, kSecond, kCount };
  const auto connection = plugin::make<test::FakeConnection>();
  Deadlines<Kind> deadlines;
  deadlines.arm(*connection, 0);
  EXPECT_EQ(connection->armed(), 0u);
  deadlines.set(Kind::kSecond, 50);
  deadlines.arm(*connection, 70);
  EXPECT_EQ(connection->armed(), 50u);
  deadlines.set(Kind::kSecond, 60);
  deadlines.arm(*connection, 70);
  EXPECT_EQ(connection->armed(), 50u);
  deadlines.on_fired();
  EXPECT_FALSE(deadlines.clear_if_due(Kind::kSecond, 50));
  deadlines.arm(*connection, 70);
  EXPECT_EQ(connection->armed(), 60u);
  EXPECT_TRUE(deadlines.clear_if_due(Kind::kSecond, 60));
  EXPECT_FALSE(deadlines.is_due(Kind::kFirst, 60) || deadlines.is_set(Kind::kSecond));
}

struct FakeCall {
  DeferredSlot deferred_slot;
  MemorySlot memory_slot;
};

TEST(DeferredCalls, MayBeRemovedAndAddedWhileTheyRun) {
  FakeCall first, second, third;
  DeferredCalls<FakeCall> deferred;
  for (FakeCall* call : {&first, &second, &first, &third}) deferred.add(*call);
  std::vector<FakeCall*> visited;
  deferred.run([&](FakeCall* call) {
    visited.push_back(call);
    deferred.remove(second);
    deferred.add(first);
  });
  EXPECT_EQ(visited, (std::vector{&first, &third}));
  deferred.run([&](FakeCall* call) { visited.push_back(call); });
  EXPECT_EQ(visited, (std::vector{&first, &third, &first}));
}

TEST(MemoryLedger, TotalIsTheSumOfItsCallsAndItsRawBytes) {
  const auto connection = plugin::make<test::FakeConnection>();
  std::mt19937_64 random(1);
  std::array<FakeCall, 8> calls;
  MemoryLedger<FakeCall> ledger;
  for (int step = 0; step < 2000; ++step) {
    FakeCall& call = calls[random() % calls.size()];
    const uint64_t bytes = random() % 1000;
    switch (random() % 4) {
      case 0:
        ledger.set(call, bytes, bytes / 3);
        break;
      case 1:
        ledger.remove(call);
        ASSERT_NE(ledger.last_grown(), &call);
        break;
      case 2:
        ledger.set_raw(bytes);
        break;
      default:
        ASSERT_TRUE(ledger.charge(*connection));
    }
    uint64_t total = ledger.raw(), unasked = ledger.raw();
    for (const FakeCall& each : calls) {
      total += each.memory_slot.bytes();
      unasked += each.memory_slot.unasked();
    }
    ASSERT_EQ(ledger.total(), total);
    ASSERT_EQ(ledger.unasked(), unasked);
    ASSERT_EQ(connection->charged() + ledger.uncharged(), static_cast<int64_t>(total));
  }
}

TEST(MemoryLedger, TakesARefusedChargeBackOnlyIfItWasATry) {
  const auto connection = plugin::make<test::FakeConnection>();
  connection->set_budget(100'000);
  FakeCall call;
  MemoryLedger<FakeCall> ledger;
  ledger.set(call, 200'000, 0);
  ledger.try_charge(*connection);
  EXPECT_EQ(connection->charged(), 0);
  EXPECT_FALSE(ledger.charge(*connection));
  EXPECT_EQ(connection->charged(), 200'000);
  EXPECT_EQ(ledger.last_grown(), &call);
}

}  // namespace
}  // namespace quorate::transport::parts_test
