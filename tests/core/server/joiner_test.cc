// What a member that joins says while nobody answers it.
#include "server/replication/joiner.h"

#include <gtest/gtest.h>

#include "support/manual_executor.h"
#include "support/plugin_host.h"

namespace quorate::server {
namespace {

using plugin::Code;
using plugin::Status;

constexpr uint64_t kSecond = 1'000'000'000;

// Nobody is there: a refusal comes at once, silence costs the dial's patience.
class Nobody final : public Dialer {
 public:
  explicit Nobody(Executor* executor) : executor_(executor) {}
  void dial(const std::string& url, plugin::Lane, plugin::DialEvents*, Connected connected, Closed) override {
    ++dials;
    const bool silent = url.find("silent") != std::string::npos;
    executor_->at(executor_->clock().monotonic_ns() + (silent ? 2 * kSecond : 1'000'000),
                  [silent, connected = std::move(connected)]() mutable {
                    connected(silent ? Status(Code::kRetryable, "no connection in time")
                                     : Status(Code::kNotFound, "Connection refused"),
                              nullptr);
                  });
  }
  int dials = 0;

 private:
  Executor* executor_;
};

TEST(Joiner, SaysWhomItAsksAndWhyThatFails) {
  test::ManualExecutor executor;
  auto log = plugin::make<test::LogLines>();
  Nobody nobody(&executor);
  Status outcome;
  Joiner joiner({&executor, nullptr, nullptr, log.get()}, nobody,
                {{"http://gone:2380"}, {"http://silent:2380"}}, {"http://me:2380"},
                [&](const Status& status, Membership) { outcome = status; });
  auto lines = [&] {
    std::string all;
    for (const std::string& line : log->lines()) all += line + "\n";
    return all;
  };
  executor.run_until_idle();
  EXPECT_NE(lines().find("http://gone:2380,http://silent:2380"), std::string::npos) << lines();
  executor.advance(kSecond);
  EXPECT_NE(lines().find("Connection refused"), std::string::npos) << lines();
  executor.advance(2 * kSecond);
  EXPECT_NE(lines().find("no connection in time"), std::string::npos) << lines();
  executor.advance(Joiner::kPatience);
  EXPECT_FALSE(outcome.ok());
  EXPECT_GE(nobody.dials, 20);
  EXPECT_GE(log->lines().size(), 5u) << "it is still trying";
  EXPECT_LE(log->lines().size(), 12u) << lines();
}

TEST(Joiner, WhatItWasToldOfTheOthersMustBeTrue) {
  Membership members;
  members.self = 3;
  members.set({.id = 1, .name = "", .peer_urls = {"http://10.0.0.1:2380"}});
  members.set({.id = 2, .name = "", .peer_urls = {"http://10.0.0.2:2380", "http://[::1]:2380"}});
  members.set({.id = 3, .name = "", .peer_urls = {"http://10.0.0.3:2380"}});
  const std::vector<std::string> one = {"http://10.0.0.1:2380"}, two = members.find(2)->peer_urls;
  EXPECT_EQ(Joiner::objection({two, one}, members), "");
  EXPECT_NE(Joiner::objection({one}, members), "");
  EXPECT_NE(Joiner::objection({one, two, one}, members), "");
  EXPECT_NE(Joiner::objection({one, {"http://10.0.0.9:2380"}}, members), "") << "an invented member";
  EXPECT_EQ(Joiner::objection({one, {"http://two:2380"}}, members), "") << "which may be its name";
}

TEST(Joiner, KnowsItselfByNameAndByAddress) {
  Membership members;
  members.set({.id = 1, .name = "one", .peer_urls = {"http://vm:2380"}});
  members.set({.id = 2, .name = "", .peer_urls = {"http://vm:2382"}});
  EXPECT_EQ(Joiner::by_another_name({"http://127.0.0.1:2382"}, members), 2u);
  EXPECT_EQ(Joiner::by_another_name({"http://127.0.0.1:2380"}, members), 0u) << "that one has started";
  EXPECT_EQ(Joiner::by_another_name({"http://other:2382"}, members), 0u) << "two names may be two machines";
  members.set({.id = 3, .name = "", .peer_urls = {"http://vm2:2382"}});
  EXPECT_EQ(Joiner::by_another_name({"http://127.0.0.1:2382"}, members), 0u) << "which of the two?";
}

}  // namespace
}  // namespace quorate::server
