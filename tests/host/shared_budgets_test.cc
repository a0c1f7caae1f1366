// Who is served, and who is closed, when the budgets of all connections are used up.
#include <algorithm>

#include <deque>

#include "support/host/net_fixture.h"

namespace quorate::host::test::budgets {
namespace {

constexpr int64_t kMebibyte = 1 << 20;
constexpr uint64_t kReviewNs = 1'000'000;

class SharedBudgets : public NetTest {
 protected:
  void SetUp() override {
    NetOptions options;
    options.buffers.total_budget = 16 * kMebibyte;
    options.buffers.review_ns = kReviewNs;
    start(options);
    address_ = listen();
  }
  // A new client that has `unread` bytes to read.
  EchoSession* connect(int64_t unread) {
    Client& client = clients_.emplace_back(address_);
    const size_t before = echo.live.size();
    bool has_written = false;
    if (!until([&] {
          has_written = has_written || client.write("ECHO") == 4;
          return echo.live.size() > before;
        }))
      throw std::runtime_error("cannot connect");
    echo.live.back()->connection->charge(unread);
    return echo.live.back();
  }
  static flow::Account& account(EchoSession* session) { return *flow::account_of(&*session->connection); }
  // Queues a response, as core does after a refusal. The flag is set when it is granted.
  const bool& wait_for(EchoSession* session, uint64_t bytes) {
    bool& is_granted = granted_.emplace_back(false);
    account(session).push_response(
        waiters_.emplace_back(loop, flow::Demand{bytes}, 0,
                              [&](const auto& grant) { is_granted = grant.has_value(); }),
        flow::Place::kBack);
    return is_granted;
  }
  bool is_open(EchoSession* session) const { return std::ranges::count(echo.live, session) != 0; }
  // Calls `step` between all reviews, for three times as long as a client may stall.
  void review_long(const std::function<void()>& step) {
    for (int i = 0; i < 120; ++i) {
      bool is_due = false;
      loop.at(loop.clock().monotonic_ns() + kReviewNs, [&] { is_due = true; });
      ASSERT_TRUE(until([&] {
        step();
        return is_due;
      }));
    }
  }

  std::string address_;
  std::deque<Client> clients_;
  std::deque<bool> granted_;
  std::deque<flow::Waiter> waiters_;
};

TEST_F(SharedBudgets, TheLargestStalledClientsAreClosed) {
  EchoSession *small = connect(2 * kMebibyte), *large = connect(9 * kMebibyte);
  EchoSession *reading = connect(4 * kMebibyte), *waiting = connect(0);
  EXPECT_FALSE(account(waiting).has_room(2 * kMebibyte));
  EXPECT_TRUE(account(waiting).has_room(kMebibyte / 2));
  const bool& is_granted = wait_for(waiting, 2 * kMebibyte);
  EXPECT_TRUE(until([&] {
    if (is_open(large)) {  // small responses on its other streams
      large->connection->charge(1000);
      large->connection->charge(-1000);
    }
    reading->connection->charge(-100'000);
    reading->connection->charge(100'000);
    return is_granted;
  }));
  review_long([] {});
  EXPECT_TRUE(!is_open(large) && is_open(small) && is_open(reading));
  EXPECT_EQ(net->client_buffers().closed_as_stalled(), 1u);
}

TEST_F(SharedBudgets, AClientThatReadsIsNotClosed) {
  EchoSession *reading = connect(14 * kMebibyte), *waiting = connect(0);
  const bool& is_granted = wait_for(waiting, 2 * kMebibyte);
  review_long([&] {
    ASSERT_TRUE(is_open(reading));
    reading->connection->charge(-100'000);
    reading->connection->charge(100'000);
    EXPECT_FALSE(is_granted);
  });
  EXPECT_EQ(net->client_buffers().closed_as_stalled(), 0u);
}

TEST_F(SharedBudgets, AStalledClientStaysWhileThereIsMemory) {
  EchoSession *stalled = connect(9 * kMebibyte), *other = connect(0);
  wait_for(stalled, kMebibyte);
  review_long([&] {
    ASSERT_TRUE(is_open(stalled));
    EXPECT_FALSE(account(stalled).has_room(kMebibyte));
    EXPECT_TRUE(account(other).has_room(2 * kMebibyte));
  });
  EXPECT_EQ(net->client_buffers().closed_as_stalled(), 0u);
}

TEST_F(SharedBudgets, LargeResponsesLeaveMemoryForRequests) {
  while (true) {
    EchoSession* stalled = connect(0);
    if (!account(stalled).has_room(2 * kMebibyte)) break;
    stalled->connection->charge(2 * kMebibyte);
  }
  EXPECT_TRUE(connect(0)->connection->charge(3 * kMebibyte / 2));
}

TEST_F(SharedBudgets, AClientWithOnePausedStreamGetsItsOtherResponses) {
  connect(3 * kMebibyte);
  EchoSession* client = connect(100'000);
  const bool& is_granted = wait_for(client, 32'000);
  EXPECT_TRUE(until([&] { return is_granted; }));
  client->connection->charge(kMebibyte);
  EXPECT_FALSE(account(client).has_room(32'000)) << "it gets a little at a time";
}

TEST_F(SharedBudgets, AClientThatHasReadMuchIsNotThrottled) {
  echo.echoes = false;
  EchoSession* client = connect(0);
  client->send(std::string(12 * kMebibyte, 'x'));
  std::string received;
  ASSERT_TRUE(until([&] {
    clients_.back().read(&received);
    return std::ssize(received) == 12 * kMebibyte && client->connection->queued_bytes() == 0;
  }));
  connect(3 * kMebibyte);
  client->connection->charge(500'000);
  EXPECT_TRUE(account(client).has_room(kMebibyte));
}

TEST_F(SharedBudgets, WatchesThatUseUpTheBudgetDoNotHangForEver) {
  const auto watching = [&](int64_t bytes) {
    EchoSession* session = connect(0);
    account(session).keep(bytes);
    session->connection->charge(bytes);
    return session;
  };
  EchoSession *many = watching(10 * kMebibyte), *few = watching(6 * kMebibyte);
  const bool &many_is_granted = wait_for(many, 100), &few_is_granted = wait_for(few, 100);
  EXPECT_TRUE(until([&] { return !is_open(few) || few_is_granted; }));
  EXPECT_FALSE(many_is_granted);
  EXPECT_TRUE(!is_open(many) && is_open(few));
}

}  // namespace
}  // namespace quorate::host::test::budgets
