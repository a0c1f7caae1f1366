// What an iteration of the loop sends, by what it has read.
#include "libs/io/loop/output_rule.h"

#include "support/host/net_fixture.h"

namespace quorate::host::test {
namespace {

constexpr uint64_t kInputStep = 128u << 10;

TEST(OutputRule, GrowsWithTheInputUpToALimit) {
  const struct {
    uint64_t input_bytes, elapsed_ns;
    OutputAllowance expected;
  } rows[] = {
      {0, 0, {8, 0, 0}},
      {0, 400 * kMs, {8, 0, 0}},
      {kInputStep - 1, 4 * kMs, {8, 0, 0}},
      {kInputStep, 4 * kMs, {16, 1, kMs}},
      {1u << 20, 8 * kMs, {72, 8, 2 * kMs}},
      {4u << 20, 40 * kMs, {264, 32, 10 * kMs}},
      {UINT64_MAX, 40 * kMs, {264, 32, 10 * kMs}},
  };
  for (const auto& row : rows)
    EXPECT_EQ(output_allowance(row.input_bytes, row.elapsed_ns), row.expected) << row.input_bytes;
}

// Clients that write, and one whose session and task always have more to do.
class BusyLoop : public NetTest, public testing::WithParamInterface<plugin::ListenerRole> {
 protected:
  struct Work {
    uint64_t read = 0, flushes = 0, tasks = 0;
  };

  void SetUp() override {
    start();
    echo.on_data = [this](EchoSession*, plugin::ByteView bytes) {
      EXPECT_FALSE(AsioExecutor::is_extra_pass());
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

  uint64_t write_all(size_t bytes) {
    uint64_t written = 0;
    for (Client& client : clients_) written += std::max<ssize_t>(0, client.write(std::string(bytes, 'x')));
    return written;
  }
  void keep_posting(const std::weak_ptr<bool>& weak) {
    loop.post([this, weak] {
      if (weak.expired()) return;
      ++work_.tasks;
      keep_posting(weak);
    });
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

TEST_P(BusyLoop, RunsTasksAgainOnlyAfterMuchInputAndStillReadsEverything) {
  const auto alive = std::make_shared<bool>();
  keep_posting(alive);
  EXPECT_EQ(iterate().tasks, 1u);
  uint64_t unread = 0, busy_iterations = 0;
  for (int i = 0; i < 10; ++i) {
    unread += write_all(1'000'000);
    const Work work = iterate();
    unread -= work.read;
    busy_iterations += work.read >= kInputStep;
    EXPECT_EQ(work.tasks > 1, work.read >= kInputStep);
    EXPECT_LE(work.tasks, 1 + work.read / kInputStep);
  }
  EXPECT_GT(busy_iterations, 0u);
  work_ = {};
  EXPECT_TRUE(until([&] { return work_.read == unread; }));
  EXPECT_EQ(iterate().tasks, 1u);
}

}  // namespace
}  // namespace quorate::host::test
