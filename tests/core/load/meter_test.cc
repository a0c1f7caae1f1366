#include "load/meter.h"

#include <gtest/gtest.h>
#include <malloc.h>

#include <algorithm>
#include <memory>
#include <random>

#include "load/limiter.h"
#include "support/sanitizer.h"

namespace quorate::test {
namespace {

using load::Meter;
using load::Order;

constexpr uint64_t kMeterSecond = 1'000'000'000;

TEST(Names, OfPrefixes) {
  const std::pair<std::string, std::string> cases[] = {
      {"/registry/pods/default/web-1", "/registry/pods/"},
      {"/registry/pods/", "/registry/pods/"},
      {"/registry/cilium.io/ciliumnodes/n1", "/registry/cilium.io/ciliumnodes/"},
      {"/a/b.c/d.e/f/g", "/a/b.c/d.e/"},
      {"/app/counter", "/app/"},
      {"jobs/batch/7/state", "jobs/batch/"},
      {"session:1234", "session:"},
      {"key000123", "key"},
      {"compact_rev_key", "compact_rev_key"},
      {"/", "/"},
      {std::string("\0\1\2", 3), std::string(1, '\0')},
      {"", ""},
      {std::string(500, 'k') + "/x", std::string(load::kMaxPrefixBytes, 'k')}};
  for (const auto& [key, prefix] : cases) {
    EXPECT_EQ(load::prefix_of(key), prefix);
    EXPECT_EQ(load::prefix_of(prefix), prefix);
  }
  EXPECT_EQ(load::first_level("/users/17/"), "/users/");
  EXPECT_EQ(load::first_level("key"), "key");
}

TEST(Names, OfAddresses) {
  EXPECT_EQ(load::without_port("10.0.0.1:4711"), "10.0.0.1");
  EXPECT_EQ(load::without_port("[fd00::1]:4711"), "fd00::1");
  EXPECT_EQ(load::without_port("unix:/run/a:1"), "unix");
  EXPECT_EQ(load::without_port(""), "");
}

class MeterTest : public testing::Test {
 protected:
  load::Report report(Order order = Order::kLoad, bool totals = false) {
    load::Report report = meter_->report(now_, order, totals);
    report.keep_heaviest(order, SIZE_MAX);
    return report;
  }
  void add(std::string_view user, std::string_view key, const load::Counts& counts = {.calls = 1}) {
    meter_->add(now_, {user}, key, counts);
  }
  static load::Counts sum_of(const std::vector<load::Entry>& entries) {
    load::Counts sum;
    for (const load::Entry& entry : entries) sum += entry.counts;
    return sum;
  }

  std::unique_ptr<Meter> meter_ = std::make_unique<Meter>();
  uint64_t now_ = 1000 * kMeterSecond;
};

TEST_F(MeterTest, ASteadyRateIsReportedAtEveryMoment) {
  for (int step = 0; step < 3000; ++step, now_ += kMeterSecond / 100) {
    add("a", "/k/");
    if (step >= 1000) {
      ASSERT_NEAR(report().total.calls, 1000, 1) << step;
    }
  }
  now_ += 11 * kMeterSecond;
  EXPECT_TRUE(report().callers.empty());
  EXPECT_EQ(report(Order::kLoad, true).total.calls, 3000u);
}

TEST_F(MeterTest, TheMainPrefixAndCallerFollowTheOrder) {
  add("a", "/small/1", {.calls = 50});
  add("a", "/large/1", {.calls = 1, .bytes = 9000});
  add("b", "/large/2", {.calls = 20});
  add("a", "", {.calls = 100});
  EXPECT_EQ(report(Order::kCalls).callers[0].prefix, "/small/");
  EXPECT_EQ(report(Order::kBytes).callers[0].prefix, "/large/");
  EXPECT_EQ(report(Order::kCalls).prefixes[1].caller, "b");
  EXPECT_EQ(report(Order::kBytes).prefixes[0].caller, "a");
  EXPECT_EQ(report().prefixes.size(), 2u);
}

TEST_F(MeterTest, AUserIsNotTheAddressThatItIsNamedAfter) {
  add("10.0.0.1", "k");
  meter_->add(now_, {"10.0.0.1", true}, "k", {.calls = 2});
  ASSERT_EQ(report().callers.size(), 2u);
  EXPECT_TRUE(report().callers[0].is_address);
  EXPECT_FALSE(report().callers[1].is_address);
}

TEST_F(MeterTest, FindsHeavyNamesAmongManyLightOnes) {
  constexpr uint64_t kLight = 200'000;
  for (uint64_t n = 0; n < kLight; ++n, now_ += 20'000) {
    add("light" + std::to_string(n), "/users/" + std::to_string(n) + "/x");
    if (n < kLight / 2) continue;
    if (n % 64 == 0) add("frequent", "/hot/key");
    if (n % 20'000 == 0) add("lister", "/big/", {.calls = 1, .bytes = 4'000'000});
  }
  const load::Report found = report();
  EXPECT_TRUE(found.callers[0].is_other);
  EXPECT_EQ(found.callers[1].caller + found.callers[1].prefix, "lister/big/");
  EXPECT_EQ(found.callers[1].counts.calls, 5u);
  EXPECT_EQ(found.callers[2].caller + found.callers[2].prefix, "frequent/hot/");
  EXPECT_GT(found.callers[2].counts.calls, kLight / 2 / 64 * 3 / 4);
  EXPECT_EQ(found.prefixes[0].prefix, "/users/");
  EXPECT_EQ(found.total.calls, kLight + kLight / 2 / 64 + 5);
  EXPECT_EQ(sum_of(found.prefixes).calls, found.total.calls);
  EXPECT_LE(std::max(found.callers.size(), found.prefixes.size()), Meter::kMaxRows + 2);
}

TEST_F(MeterTest, CallersThatAreGoneMakeSpaceForNewOnes) {
  for (size_t n = 0; n < 2 * Meter::kExactRows; ++n) add("old" + std::to_string(n), "k");
  now_ += 30 * kMeterSecond;
  add("new", "k");
  ASSERT_EQ(report().callers.size(), 1u);
  EXPECT_EQ(report().callers[0].caller, "new");
  EXPECT_EQ(report(Order::kLoad, true).total.calls, 2 * Meter::kExactRows + 1);
}

TEST_F(MeterTest, OpenWatchesAddUpWhileRowsComeAndGo) {
  std::mt19937 random(7);
  std::vector<std::pair<std::string, std::string>> open;
  for (int round = 0; round < 20; ++round, now_ += 3 * kMeterSecond) {
    for (int n = 0; n < 3000; ++n) {
      const auto& [user, key] =
          open.emplace_back(std::to_string(random() % 5000) + "u",
                            std::to_string(random() % 70) + "/" + std::to_string(random() % 70) + "/");
      meter_->open_watch(now_, {user}, key);
      add(std::to_string(random()), std::to_string(random()) + "/", {.calls = 100});
    }
    std::shuffle(open.begin(), open.end(), random);
    for (const size_t keep = round == 19 ? 0 : open.size() / 2; open.size() > keep; open.pop_back())
      meter_->close_watch({open.back().first}, open.back().second);
    const load::Report found = report();
    ASSERT_EQ(found.total.watches, open.size());
    ASSERT_EQ(sum_of(found.prefixes).watches, open.size());
  }
}

TEST_F(MeterTest, AMillionCallersAndPrefixesTakeLessThan16MiB) {
  if (kSanitized) GTEST_SKIP() << "it measures memory";
  const size_t before = mallinfo2().uordblks;
  load::Limiter limiter;
  limiter.set_limits(
      {{{.name = "*", .reads = 0.001}}, [](std::string_view) { return std::optional<size_t>(0); }});
  size_t peak = 0;
  for (int n = 0; n < 1'000'000; ++n, now_ += 10'000) {
    const std::string number = std::to_string(n), user = std::string(load::kMaxCallerBytes - 7, 'u') + number;
    add(user, std::string(load::kMaxPrefixBytes - 8, 'p') + number + "/", {.calls = n % 16 == 0 ? 64u : 1u});
    load::Estimates estimates = load::kNotCharged;
    limiter.acquire(now_, {user, {}, "fd00:1234:5678:9abc::" + number}, {}, 0, &estimates);
    if (n % 1000 == 0) peak = std::max(peak, mallinfo2().uordblks - before);
  }
  std::cout << "at most " << peak << " bytes\n";
  EXPECT_GT(peak, 1u << 20);
  EXPECT_LE(peak, 16u << 20);
}

TEST(Merge, SumsTheMembersAndTakesThePrefixFromTheHeaviest) {
  const load::Report reports[] = {
      {.total = {.calls = 9},
       .callers = {{"a", false, "/x/", false, {.calls = 4}}, {"b", false, "/y/", false, {.calls = 5}}}},
      {.total = {.calls = 3},
       .callers = {{"a", false, "/z/", false, {.calls = 2}}, {.is_other = true, .counts = {.calls = 1}}}}};
  load::Report sum = load::merge(reports, Order::kCalls);
  sum.keep_heaviest(Order::kCalls, 1);
  ASSERT_EQ(sum.callers.size(), 1u);
  EXPECT_EQ(sum.callers[0].caller + sum.callers[0].prefix, "a/x/");
  EXPECT_EQ(sum.callers[0].counts.calls, 6u);
  EXPECT_EQ(sum.total.calls, 12u);
}

}  // namespace
}  // namespace quorate::test
