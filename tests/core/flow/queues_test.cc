#include <gtest/gtest.h>

#include <deque>
#include <list>

#include "flow/budget.h"
#include "flow/retry_queue.h"
#include "support/dice.h"
#include "support/flow_invariants.h"
#include "support/manual_executor.h"

namespace quorate::flow::queues {
namespace {

constexpr uint64_t kK = 1u << 10, kM = 1u << 20, kSecond = 1'000'000'000;

struct Connection final : AccountOwner {
  explicit Connection(BufferPool* pool) : account(plugin::make<Account>(pool, Terms{true}, this)) {}
  Connection(const Connection&) = delete;
  ~Connection() { account->close(); }
  uint64_t open_calls() const override { return 0; }
  void close_as_stalled(uint64_t) override { account->close(); }
  const plugin::Ref<Account> account;
};

class Queues : public testing::Test {
 protected:
  // Its end adds `name` to order_, or '!' for a failure. It holds what it gets.
  Waiter& waiter(char name, uint64_t bytes = 0, uint64_t deadline_ns = 0, uint64_t headroom = 0) {
    return waiters_.emplace_back(loop_, Demand{bytes, headroom}, deadline_ns,
                                 [this, name](std::optional<Reservation> got) {
                                   order_ += got ? name : '!';
                                   if (got) held_.push_back(std::move(*got));
                                 });
  }
  void ask(Connection& connection, char name, uint64_t bytes) {
    connection.account->push_response(waiter(name, bytes), Place::kBack);
  }
  void ask_for_events(Connection& connection, char name, uint64_t bytes) {
    connection.account->push_response(waiter(name, bytes, 0, 512 * kK), Place::kBack);
  }
  const std::string& run() {
    loop_.run_until_idle();
    return order_;
  }
  Connection& connect(uint64_t unread = 0) {
    Connection& connection = connections_.emplace_back(&pool_);
    connection.account->charge(static_cast<int64_t>(unread));
    return connection;
  }

  test::ManualExecutor loop_;
  BufferPool pool_{loop_, {.total_budget = 64 * kM}};
  std::list<Connection> connections_;
  std::list<Waiter> waiters_;
  std::deque<Reservation> held_;
  std::string order_;
};

TEST_F(Queues, LargeResponsesKeepTheirOrderAndSmallOnesPass) {
  Connection& client = connect(3 * kM);
  ask(client, 'a', 3 * kM);
  ask(client, 'b', 10 * kK);
  EXPECT_EQ(run(), "");
  EXPECT_TRUE(client.account->may_send({kK}, {}));
  client.account->charge(-3 * static_cast<int64_t>(kM));
  EXPECT_FALSE(client.account->may_send({10 * kK}, {})) << "it would overtake";
  EXPECT_EQ(order_, "") << "nobody is woken inside a transport's call";
  EXPECT_EQ(run(), "a");
  held_.clear();
  EXPECT_EQ(run(), "ab");
}

TEST_F(Queues, EventsTakeTurnsWithResponsesAlthoughTheyNeedMore) {
  BufferPool pool(loop_, {.unread_budget = 32 * kM});
  Connection client(&pool);
  client.account->charge(8 * kM);
  for (const char name : {'a', 'b', 'c'}) ask(client, name, 100 * kK);
  for (const char name : {'1', '2'}) ask_for_events(client, name, 100 * kK);
  for (int i = 0; i < 30; ++i) {
    client.account->charge(-100 * static_cast<int64_t>(kK));
    loop_.advance(kSecond / 10);
  }
  EXPECT_EQ(order_, "a1b2c");
}

TEST_F(Queues, PausedWatchesLeaveTheirHeadroomToOtherResponses) {
  BufferPool pool(loop_, {.unread_budget = 32 * kM});
  Connection client(&pool);
  client.account->charge(8 * kM - 500 * kK);
  ask_for_events(client, 'e', 100 * kK);
  for (const char name : {'a', 'b'}) ask(client, name, 30 * kK);
  loop_.advance(kSecond / 2);
  EXPECT_EQ(order_, "ab");
  EXPECT_TRUE(client.account->may_send({30 * kK}, {}));
}

TEST_F(Queues, AGrantIsSafeFromOthers) {
  Connection& client = connect();
  ask(client, 'a', 100 * kK);
  run();
  const Grant grant(std::move(held_.front()));
  client.account->charge(20 * kM);
  EXPECT_TRUE(client.account->may_send({100 * kK}, grant));
  EXPECT_FALSE(client.account->may_send({101 * kK}, grant));
}

TEST_F(Queues, ConnectionsTakeTurnsAndOneThatCannotProceedIsSkipped) {
  Connection &watcher = connect(), &full = connect(9 * kM), &first = connect(), &second = connect();
  Reservation watches(watcher.account.get(), Use::kKept);
  watches.grow(37 * kM);
  ask(full, 'x', 2 * kM);
  for (const char name : {'a', 'b'}) ask(first, name, 2 * kM);
  for (const char name : {'1', '2'}) ask(second, name, 2 * kM);
  for (const char* expected : {"a", "a1", "a1b", "a1b2"}) {
    EXPECT_EQ(run(), expected);
    held_.clear();
  }
}

TEST_F(Queues, AResponseThatCanNeverFitFailsAtOnce) {
  Connection& client = connect(3 * kM);
  ask(client, 'a', kM);
  ask(client, 'b', 20 * kM);
  EXPECT_EQ(run(), "!");
}

TEST_F(Queues, ACancelledWaiterLetsTheNextProceed) {
  connect(47 * kM);
  Connection& client = connect();
  ask(client, 'a', 2 * kM);
  ask(client, 'b', 100 * kK);
  EXPECT_EQ(run(), "");
  waiters_.pop_front();
  EXPECT_EQ(run(), "b");
}

TEST_F(Queues, ANewcomerWithAPausedStreamDoesNotWaitForManyFrozenClients) {
  for (int i = 0; i < 36; ++i) ask(connect(100 * kK), '.', 100 * kK);
  loop_.advance(kSecond);
  ask(connect(100 * kK), 'n', 100 * kK);
  loop_.advance(kSecond / 2);
  EXPECT_NE(order_.find('n'), std::string::npos) << order_;
  EXPECT_LE(order_.size(), 6u) << "the frozen get little";
}

TEST_F(Queues, StalledClientsAreClosedForAResponseThatNeedsMoreThanAQuarter) {
  BufferPool pool(loop_, {.total_budget = 32 * kM});
  Connection frozen(&pool), client(&pool);
  frozen.account->charge(12 * kM);
  ask(client, 'a', 15 * kM);
  loop_.advance(6 * kSecond);
  EXPECT_EQ(order_, "a");
}

TEST_F(Queues, ReservationsAndWaitersOutliveTheirConnection) {
  Connection& client = connect();
  Reservation memory(client.account.get());
  memory.grow(3 * kM);
  client.account->push_response(waiter('a', kM, loop_.now() + kSecond), Place::kBack);
  connections_.clear();
  EXPECT_EQ(pool_.totals(), Totals());
  memory = {};
  loop_.advance(kSecond);
  EXPECT_EQ(order_, "!");
  EXPECT_EQ(pool_.totals(), Totals());
}

TEST_F(Queues, APluginCannotReleaseWhatCoreHasReserved) {
  Connection& client = connect(100);
  Reservation memory(client.account.get(), Use::kKept);
  memory.grow(1000);
  client.account->charge(INT64_MIN);
  client.account->keep(-5000);
  client.account->forget(5000);
  EXPECT_EQ(client.account->usage().kept, 1000u);
  EXPECT_EQ(pool_.totals(), (Totals{.charged = 1000}));
  EXPECT_DEATH(memory.shrink(1001), "only what was reserved");
}

TEST_F(Queues, ABudgetAdmitsOneOversizedRequestAndKeepsTheOrder) {
  const auto budget = plugin::make<Budget>(loop_, 100);
  std::optional<Reservation> first = budget->try_reserve(60);
  budget->push(waiter('a', 500));
  budget->push(waiter('b', 10, loop_.now() + kSecond));
  budget->push(waiter('c', 10));
  EXPECT_FALSE(budget->try_reserve(1));
  loop_.advance(kSecond);
  first.reset();
  EXPECT_EQ(run(), "!a");
  held_.clear();
  EXPECT_EQ(run(), "!ac");
}

TEST_F(Queues, ARetryThatFailsKeepsItsPlace) {
  const auto queue = plugin::make<RetryQueue>(loop_);
  queue->push(waiters_.emplace_back(loop_, Demand(), 0, [&](const auto&) {
    EXPECT_FALSE(queue->has_waiters_ahead());
    queue->push(waiter('a'));
  }));
  queue->push(waiter('b'));
  EXPECT_TRUE(queue->has_waiters_ahead());
  queue->wake();
  EXPECT_EQ(run(), "");
  queue->wake();
  EXPECT_EQ(run(), "ab");
}

TEST_F(Queues, WaitsAreCountedWhileTheyLast) {
  WaitStats stats;
  std::optional<WaitStats::Entry> first(std::in_place, stats, WaitReason::kQuota, loop_.clock());
  loop_.advance(2 * kSecond);
  const WaitStats::Entry second(stats, WaitReason::kQuota, loop_.clock());
  loop_.advance(kSecond);
  EXPECT_EQ(stats.of(WaitReason::kQuota, loop_.now()).longest_ns, 3 * kSecond);
  first.reset();
  const WaitStats::Figures figures = stats.of(WaitReason::kQuota, loop_.now() + kSecond);
  EXPECT_EQ(figures.waiting, 1u);
  EXPECT_EQ(figures.longest_ns, 2 * kSecond);
  EXPECT_DOUBLE_EQ(figures.total_seconds, 5);
  EXPECT_EQ(stats.of(WaitReason::kEngine, loop_.now()).total_seconds, 0);
}

TEST_F(Queues, RandomOperationsKeepTheInvariants) {
  test::Dice dice(1);
  std::array<int, kWaitReasons.size()> reasons{};
  for (int step = 0; step < 50'000; ++step) {
    if (connections_.size() < 12) connect();
    const auto at = std::next(connections_.begin(), static_cast<ptrdiff_t>(dice.below(connections_.size())));
    Account& account = *at->account;
    const uint64_t bytes = dice.heavy(1000, 4) << dice.below(11), kind = dice.below(100);
    if (kind < 20) {
      account.charge(static_cast<int64_t>(bytes));
    } else if (kind < 40) {
      account.charge(-static_cast<int64_t>(bytes));
    } else if (kind < 55) {
      ++reasons.at(static_cast<size_t>(account.reason_to_wait({bytes})));
      kind < 50 ? ask(*at, 'r', bytes) : ask_for_events(*at, 'e', bytes);
    } else if (kind < 60) {
      account.push_plan(waiter('p', bytes));
    } else if (kind < 65) {
      held_.emplace_back(&account, Use::kKept).grow(bytes);
    } else if (kind < 85) {
      if (!held_.empty()) held_.pop_front();
    } else if (kind < 90) {
      account.on_blocked(dice.below(2) * bytes);
    } else if (kind < 94) {
      account.on_sent(bytes);
    } else if (kind < 99) {
      while (waiters_.size() > 30) waiters_.pop_front();
    } else {
      connections_.erase(at);
    }
    loop_.advance(dice.below(kSecond / 10));
    ASSERT_EQ(test::broken_invariant(pool_), "") << "step " << step;
  }
  for (const WaitReason reason : {WaitReason::kConnection, WaitReason::kTotal, WaitReason::kUnread})
    EXPECT_GT(reasons.at(static_cast<size_t>(reason)), 50);
  EXPECT_GT(pool_.closed_as_stalled(), 0u);
}

}  // namespace
}  // namespace quorate::flow::queues
