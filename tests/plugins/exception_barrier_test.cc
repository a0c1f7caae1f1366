// The barrier relies on the C++ runtime (ADR 18), so these tests matter most under the sanitizers and with a
// new compiler. auth_check_test.cc has members whose plugins throw.
#include "host/auth/exception_barrier.h"

#include <gtest/gtest.h>

#include <atomic>
#include <csignal>
#include <functional>
#include <thread>

namespace quorate::host {
namespace {

const std::string kEscaped = "let an exception escape";

// Stands for a plugin's method. The compiler cannot see through the pointer, as with a real plugin.
void plugin_method(const std::function<void()>& body) noexcept { body(); }
void (*volatile method)(const std::function<void()>&) noexcept = plugin_method;

std::string outcome_of(const std::function<void()>& body) {
  const plugin::Status status = call_behind_barrier([&] { method(body); });
  return status.code() == plugin::Code::kInternal ? status.text() : plugin::code_name(status.code());
}

// Counts its instances.
struct Tracked : std::runtime_error {
  explicit Tracked(const std::string& text) : std::runtime_error(text) { ++alive; }
  Tracked(const Tracked& other) noexcept : std::runtime_error(other) { ++alive; }
  ~Tracked() override { --alive; }
  static inline std::atomic<int> alive{0};
};

void throw_in_handler(bool rethrow) {
  try {
    throw Tracked("first");
  } catch (const Tracked&) {
    // Unwinding stops at the noexcept method, so it does not end this handler.
    if (rethrow) method([] { throw; });
    method([] { throw Tracked("second"); });
  }
}

TEST(ExceptionBarrier, ReportsEveryKindOfException) {
  EXPECT_EQ(outcome_of([] {}), "ok");
  EXPECT_EQ(outcome_of([] { throw Tracked("text"); }), kEscaped + ": text");
  EXPECT_EQ(outcome_of([] { throw 7; }), kEscaped);
  EXPECT_EQ(outcome_of([] { throw std::bad_alloc(); }), kEscaped + ": std::bad_alloc");
  EXPECT_EQ(outcome_of([] { std::terminate(); }), kEscaped + ", or called terminate()");
  EXPECT_EQ(outcome_of([] { throw Tracked(std::string(100'000, 'x')); }).size(), 511u);
  EXPECT_EQ(Tracked::alive, 0);
}

TEST(ExceptionBarrier, EndsThePluginsHandlers) {
  EXPECT_EQ(outcome_of([] { throw_in_handler(false); }), kEscaped + ": second");
  EXPECT_EQ(outcome_of([] { throw_in_handler(true); }), kEscaped + ": first");
  EXPECT_FALSE(std::current_exception());
  EXPECT_EQ(std::uncaught_exceptions(), 0);
  EXPECT_EQ(Tracked::alive, 0);
}

TEST(ExceptionBarrier, LeavesTheCallersExceptionAlone) {
  try {
    throw Tracked("the caller's");
  } catch (const Tracked& error) {
    EXPECT_EQ(outcome_of([] { throw Tracked("text"); }), kEscaped + ": text");
    EXPECT_EQ(outcome_of([] { std::terminate(); }), kEscaped + ", or called terminate()");
    ASSERT_EQ(Tracked::alive, 1);
    EXPECT_STREQ(error.what(), "the caller's");
  }
  EXPECT_EQ(Tracked::alive, 0);
}

TEST(ExceptionBarrier, ThreadsSurviveManyExceptionsAndGetTheirOwn) {
  std::vector<std::jthread> threads(4);
  for (size_t i = 0; i < threads.size(); ++i) {
    threads[i] = std::jthread([i] {
      for (size_t round = 0; round < 1000; ++round) {
        const std::string text = std::to_string(i * 1000 + round);
        ASSERT_EQ(outcome_of([&] { throw Tracked(text); }), std::string(kEscaped).append(": ").append(text));
      }
    });
  }
  threads.clear();
  EXPECT_EQ(Tracked::alive, 0);
}

TEST(ExceptionBarrier, DoesNotCatchWhatHappensAfterTheCall) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  const auto terminate_after = [](const std::function<void()>& body) {
    outcome_of(body);
    std::terminate();
  };
  EXPECT_EXIT(terminate_after([] {}), testing::KilledBySignal(SIGABRT), "");
  EXPECT_EXIT(terminate_after([] { throw 7; }), testing::KilledBySignal(SIGABRT), "");
}

}  // namespace
}  // namespace quorate::host
