// The Lock and Election services on virtual time: who waits, in which order, and what happens to those who
// leave. What each call answers, word by word: tests/system/e2e/testdata/lock.grpc.
#include <gtest/gtest.h>

#include "support/fake_connection.h"
#include "support/node_rig.h"

namespace quorate::test {
namespace {

constexpr uint64_t kSecond = 1'000'000'000;

class Locks : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(rig_.start().ok());
    for (int64_t id = 1; id <= 4; ++id) {
      auto c = rig_.call("/etcdserverpb.Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = 1000, .ID = id});
      ASSERT_TRUE(c->ok()) << c->text;
    }
  }
  plugin::Ref<ClientCall> lock(int64_t lease) {
    return rig_.call("/v3lockpb.Lock/Lock", api::LockRequest{.name = "m", .lease = lease});
  }
  void unlock(std::string_view key) {
    ASSERT_TRUE(rig_.call("/v3lockpb.Lock/Unlock", api::UnlockRequest{.key = key})->ok());
    rig_.executor.advance(kSecond / 10);
  }
  plugin::Ref<ClientCall> campaign(int64_t lease, std::string_view value) {
    return rig_.call("/v3electionpb.Election/Campaign",
                     api::CampaignRequest{.name = "e", .lease = lease, .value = value});
  }
  NodeRig rig_{"memory", 1};
};

TEST_F(Locks, GoToThoseWhoWaitInTheirOrderHoweverLongItTakes) {
  const auto first = lock(1), second = lock(2), third = lock(3);
  ASSERT_TRUE(first->ok()) << first->text;
  EXPECT_EQ(rig_.reply<api::LockResponse>(*first).key, "m/1");
  rig_.executor.advance(100 * kSecond);
  EXPECT_FALSE(second->ended || third->ended) << "a server's time limit is not for who waits";
  unlock("m/1");
  EXPECT_TRUE(second->ok()) << second->text;
  EXPECT_FALSE(third->ended);
  unlock("m/2");
  EXPECT_TRUE(third->ok()) << third->text;
}

TEST_F(Locks, WhoLeavesIsNotWaitedFor) {
  const auto first = lock(1), second = lock(2), third = lock(3);
  second->cancel();
  rig_.executor.run_until_idle();
  EXPECT_FALSE(rig_.get("m/2"));
  EXPECT_FALSE(third->ended);
  unlock("m/1");
  EXPECT_TRUE(third->ok()) << third->text;
}

TEST_F(Locks, WhoLeavesAtOnceLeavesNothingBehind) {
  const auto first = lock(1);
  auto second = rig_.call("/v3lockpb.Lock/Lock", api::LockRequest{.name = "m", .lease = 2}, false);
  second->cancel();
  rig_.executor.run_until_idle();
  EXPECT_FALSE(rig_.get("m/2"));
  unlock("m/1");
  EXPECT_TRUE(lock(3)->ok());
}

TEST_F(Locks, AClientWhoseConnectionClosesDuringTheWriteLeavesNoKey) {
  const auto first = lock(1);
  const auto connection = plugin::make<FakeConnection>();
  const auto second = rig_.open("/v3lockpb.Lock/Lock", {}, 0, connection.get());
  second->send(api::LockRequest{.name = "m", .lease = 2});
  connection->account().on_closing();  // a closed connection has no room for a response
  second->cancel();
  rig_.executor.run_until_idle();
  EXPECT_FALSE(rig_.get("m/2"));
  rig_.executor.advance(10 * kSecond);
  EXPECT_EQ(connection->charged(), 0);
}

// Who holds a lock may ask for it again, and give up asking at any moment: it has it all the same.
TEST_F(Locks, AskingAgainLosesNothing) {
  const auto first = lock(1);
  ASSERT_TRUE(campaign(1, "one")->ok());
  const auto second = lock(2);
  for (int turns = 0; turns < 12; ++turns) {
    const auto again = rig_.call("/v3lockpb.Lock/Lock", api::LockRequest{.name = "m", .lease = 1}, false);
    const auto leads = rig_.call("/v3electionpb.Election/Campaign",
                                 api::CampaignRequest{.name = "e", .lease = 1, .value = "one"}, false);
    for (int i = 0; i < turns; ++i) rig_.executor.step();
    again->cancel();
    leads->cancel();
    rig_.executor.run_until_idle();
    ASSERT_TRUE(rig_.get("m/1")) << "after " << turns << " turns";
    ASSERT_TRUE(rig_.get("e/1")) << "after " << turns << " turns";
  }
  EXPECT_FALSE(second->ended);
  second->cancel();
  rig_.executor.run_until_idle();
}

// What is asked of a large value, as often as a client likes, does not have it copied for each.
TEST_F(Locks, QuestionsAboutALargeValueAreBounded) {
  ASSERT_TRUE(campaign(1, std::string(1'000'000, 'v'))->ok());
  auto connection = plugin::make<FakeConnection>();
  connection->set_budget(24 << 20);
  std::vector<plugin::Ref<ClientCall>> calls;
  for (int i = 0; i < 200; ++i) {
    calls.push_back(rig_.open("/v3electionpb.Election/Leader", {}, 0, connection.get()));
    calls.back()->send(api::LeaderRequest{.name = "e"});
  }
  rig_.executor.advance(kSecond);
  EXPECT_LT(connection->peak_charge(), 1'000'000);
  EXPECT_EQ(connection->charged(), 0);
  for (const auto& call : calls) EXPECT_TRUE(call->ok()) << call->text;
}

TEST_F(Locks, AClientsDeadlineEndsItsWaiting) {
  const auto first = lock(1);
  const auto second =
      rig_.open("/v3lockpb.Lock/Lock", {}, rig_.executor.clock().monotonic_ns() + 10 * kSecond);
  second->send(api::LockRequest{.name = "m", .lease = 2});
  rig_.executor.run_until_idle();
  EXPECT_TRUE(rig_.get("m/2"));
  rig_.executor.advance(11 * kSecond);
  EXPECT_EQ(second->code, api::GrpcCode::kDeadlineExceeded) << second->text;
  EXPECT_FALSE(rig_.get("m/2"));
}

// A lease of the server's own, for who brings none: nobody keeps it alive.
TEST_F(Locks, WithoutALeaseLastAMinute) {
  const auto first = lock(0), second = lock(0);
  ASSERT_TRUE(first->ok()) << first->text;
  rig_.executor.advance(55 * kSecond);
  EXPECT_FALSE(second->ended);
  rig_.executor.advance(10 * kSecond);
  EXPECT_TRUE(second->ended);
}

TEST_F(Locks, DoNotKeepAServerFromStopping) {
  const auto first = lock(1), second = lock(2);
  ASSERT_FALSE(second->ended);
  const uint64_t began = rig_.executor.clock().monotonic_ns();
  EXPECT_TRUE(rig_.stop().ok());
  EXPECT_LT(rig_.executor.clock().monotonic_ns() - began, kSecond);
  EXPECT_EQ(second->text, "etcdserver: server stopped");
}

TEST_F(Locks, ObserversHearOfEveryLeaderAndEveryWord) {
  const auto observer = rig_.call("/v3electionpb.Election/Observe", api::LeaderRequest{.name = "e"});
  auto heard = [&] {
    std::string all;
    for (size_t i = 0; i < observer->messages.size(); ++i)
      all += std::string(rig_.reply<api::LeaderResponse>(*observer, i).kv->value) + " ";
    return all;
  };
  ASSERT_TRUE(campaign(1, "one")->ok());
  rig_.executor.advance(kSecond);
  EXPECT_EQ(heard(), "one ");
  const auto second = campaign(2, "two");
  ASSERT_TRUE(campaign(1, "uno")->ok());
  rig_.executor.advance(kSecond);
  EXPECT_EQ(heard(), "one uno ");
  ASSERT_TRUE(rig_.call("/etcdserverpb.Lease/LeaseRevoke", api::LeaseRevokeRequest{.ID = 1})->ok());
  rig_.executor.advance(kSecond);
  EXPECT_TRUE(second->ok()) << second->text;
  EXPECT_EQ(heard(), "one uno two ");
  EXPECT_FALSE(observer->ended);
}

TEST_F(Locks, LargeWordsComeWhole) {
  const auto word = [](size_t i) { return std::string(1'400'000 - i, static_cast<char>('a' + i)); };
  ASSERT_TRUE(campaign(1, word(0))->ok());
  const auto observer = rig_.call("/v3electionpb.Election/Observe", api::LeaderRequest{.name = "e"});
  observer->stop_reading();
  for (size_t i = 1; i < 6; ++i) ASSERT_TRUE(campaign(1, word(i))->ok());
  observer->read_on();
  const auto asked = rig_.call("/v3electionpb.Election/Leader", api::LeaderRequest{.name = "e"});
  rig_.executor.advance(kSecond);
  ASSERT_TRUE(asked->ok()) << asked->text;
  EXPECT_TRUE(rig_.reply<api::LeaderResponse>(*asked).kv->value == word(5));
  ASSERT_EQ(observer->messages.size(), 6u);
  for (size_t i = 0; i < 6; ++i)
    EXPECT_TRUE(rig_.reply<api::LeaderResponse>(*observer, i).kv->value == word(i)) << i;
}

TEST_F(Locks, AnObserverThatDoesNotReadCostsLittle) {
  const std::string word(100'000, 'w');
  ASSERT_TRUE(campaign(1, word)->ok());
  const auto observer = rig_.call("/v3electionpb.Election/Observe", api::LeaderRequest{.name = "e"});
  ASSERT_EQ(observer->messages.size(), 1u);
  observer->stop_reading();
  for (int i = 0; i < 100; ++i) {
    ASSERT_TRUE(campaign(1, word + std::to_string(i))->ok());
    rig_.executor.advance(kSecond / 100);
  }
  EXPECT_LT(observer->most_queued, 2u << 20);
  observer->read_on();
  rig_.executor.advance(kSecond);
  EXPECT_EQ(observer->messages.size(), 101u);
}

}  // namespace
}  // namespace quorate::test
