// What an iteration of the loop sends, by what it has read.
#include "host/loop/output_rule.h"

#include "support/host/net_fixture.h"

namespace quorate::host::test {
namespace {

constexpr uint64_t kInputStep = 128u << 10;

TEST(OutputRule, GrowsWithTheInputUpToALimit) {
  EXPECT_EQ(flush_rounds_for(0), 8u);
  EXPECT_EQ(flush_rounds_for(kInputStep - 1), 8u);
  EXPECT_EQ(flush_rounds_for(kInputStep), 16u);
  EXPECT_EQ(flush_rounds_for(1u << 20), 72u);
  EXPECT_EQ(flush_rounds_for(4u << 20), 264u);
  EXPECT_EQ(flush_rounds_for(UINT64_MAX), 264u);
}

// Clients that write, and one whose session always has more to do.
class BusyLoop : public NetTest, public testing::WithParamInterface<plugin::ListenerRole> {
 protected:
  struct Work {
    uint64_t read = 0, flushes = 0;
  };

  void SetUp() override {
    start();
    echo.on_data = [this](EchoSession*, plugin::ByteView bytes) {
      work_.read += bytes.size;
      return plugin::Status();
    };
    ListenOptions options;
    options.role = GetParam();
    const std::string address = listen(options);
    for (Client& client : clients_) {
      client.connect(address);
      ASSERT_TRUE(until([&] { return client.write("ECHO") == 4; }));
    }
    ASSERT_TRUE(until([&] { return echo.live.size() == clients_.size(); }));
  }
  void TearDown() override {
    echo.on_flush = nullptr;
    echo.on_data = nullptr;
  }

  void write_all(size_t bytes) {
    for (Client& client : clients_) (void)client.write(std::string(bytes, 'x'));
  }
  Work iterate() {
    work_ = {};
    loop.turn(false);
    return work_;
  }

  std::vector<Client> clients_ = std::vector<Client>(8);
  Work work_;
};
INSTANTIATE_TEST_SUITE_P(, BusyLoop,
                         testing::Values(plugin::ListenerRole::kClient, plugin::ListenerRole::kPeer));

TEST_P(BusyLoop, FlushesMoreOftenOnlyAfterMuchInput) {
  echo.on_flush = [this](EchoSession* session) {
    ++work_.flushes;
    session->connection->request_flush();
  };
  echo.live[0]->connection->request_flush();
  write_all(100);
  EXPECT_EQ(iterate().flushes, 8u);
  Work busy;
  for (int i = 0; i < 1000 && busy.read < kInputStep; ++i) {
    write_all(30'000);
    busy = iterate();
  }
  EXPECT_GE(busy.flushes, 16u);
}

}  // namespace
}  // namespace quorate::host::test
