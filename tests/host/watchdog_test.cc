// The rule for hung calls, and the thread that applies it.
#include <gtest/gtest.h>

#include <atomic>
#include <optional>
#include <thread>

#include "libs/io/watchdog/hang_rule.h"
#include "libs/io/watchdog/probe.h"
#include "support/process.h"

namespace quorate::host {
namespace {

TEST(HangRule, CountsTowardsAnExitOnlyWhileOneIsAllowed) {
  // One character for each second. The actions are to warn, to stay and to exit.
  const struct {
    int timeout_ms;
    std::string may_exit, actions;
  } rows[] = {{4000, "yyyy", ".w.x"},     {3500, "yyyy", ".w.x"},         {500, "y", "x"},
              {0, "yynnyy", ".w...."},    {-1, "yynn", ".w.."},           {4000, "nnnnnn", ".w.s.."},
              {4000, "nnyyyy", ".w...x"}, {4000, "ynnnnyyy", ".w.s...x"}, {2000, "nnn", ".s."}};
  for (const auto& row : rows) {
    const HangLimits limits{std::chrono::seconds(2), std::chrono::milliseconds(row.timeout_ms)};
    Hang hang;
    std::string actions;
    for (const char may_exit : row.may_exit) {
      hang = after_tick(hang, std::chrono::seconds(1), limits, may_exit == 'y');
      actions += ".wsx"[static_cast<int>(hang.action)];
    }
    EXPECT_EQ(actions, row.actions) << row.timeout_ms << " ms, " << row.may_exit;
  }
}

TEST(WatchdogProbes, ShareOneThreadAndKeepTheirOwnPeriods) {
  std::atomic<int> fast_ticks = 0, slow_ticks = 0;
  std::atomic<std::thread::id> fast_thread, slow_thread;
  std::optional<Probe> fast(std::in_place, std::chrono::milliseconds(1), [&] {
    fast_thread = std::this_thread::get_id();
    ++fast_ticks;
  });
  const Probe slow(std::chrono::milliseconds(5), [&] {
    slow_thread = std::this_thread::get_id();
    ++slow_ticks;
  });
  const auto await_slow_ticks = [&] {
    return test::wait_until(test::Millis(30'000), [&, goal = slow_ticks + 4] { return slow_ticks >= goal; });
  };
  ASSERT_TRUE(await_slow_ticks());
  fast.reset();
  const int last = fast_ticks;
  EXPECT_GE(last, 20);
  EXPECT_EQ(fast_thread.load(), slow_thread.load());
  ASSERT_TRUE(await_slow_ticks());
  EXPECT_EQ(fast_ticks, last);
}

}  // namespace
}  // namespace quorate::host
