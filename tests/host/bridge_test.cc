// The bridge between a transport and core, with each side's iterations run by hand.
#include "libs/io/bridge/bridge.h"

#include <gtest/gtest.h>

#include "support/fake_connection.h"
#include "support/manual_executor.h"

namespace quorate::host {
namespace {

struct TransportEnd final : plugin::Counted<plugin::ServerWriter> {
  void write(plugin::View<plugin::Buffer> message) noexcept override { queued += message[0].size(); }
  uint64_t queued_bytes() noexcept override { return queued; }
  void request(uint64_t messages) noexcept override { credit += messages; }
  void headers(plugin::View<plugin::Header>) noexcept override {}
  void finish(uint32_t code, plugin::ByteView, plugin::View<plugin::Header>) noexcept override {
    codes.push_back(code);
  }

  uint64_t queued = 0, credit = 1;
  std::vector<uint32_t> codes;
};

struct CoreEnd final : plugin::Counted<plugin::StreamReader>, plugin::CallHandler {
  void on_call(const plugin::CallInfo&, plugin::ServerWriter* w,
               plugin::StreamReader** out) noexcept override {
    writer = plugin::Ref<plugin::ServerWriter>::share(w);
    *out = plugin::Ref<CoreEnd>::share(this).detach();
  }
  void on_headers(plugin::View<plugin::Header>) noexcept override {}
  void on_message(plugin::Buffer message) noexcept override {
    events += message.chars()[0];
    if (asks_at_once) writer->request(1);
  }
  void on_half_close() noexcept override { events += '|'; }
  void on_writable() noexcept override { events += '+'; }
  void on_end(const plugin::End&) noexcept override { events += '.'; }

  plugin::Ref<plugin::ServerWriter> writer;
  std::string events;
  bool asks_at_once = false;
};

class BridgeTest : public ::testing::Test {
 protected:
  explicit BridgeTest(int64_t budget = 24 << 20) : connection_(connection_with(budget)) {
    bridged_->on_call({}, transport_.get(), reader_.out());
    round_trip();
  }
  ~BridgeTest() override {
    if (reader_) cancel();
    round_trip();
    settle();
    EXPECT_EQ(connection_->charged(), 0);
    EXPECT_EQ(core_->events.find('.'), core_->events.size() - 1);
    bridged_->close();
    bridge_->drain();
  }
  static plugin::Ref<quorate::test::FakeConnection> connection_with(int64_t budget) {
    auto connection = plugin::make<quorate::test::FakeConnection>();
    connection->set_budget(budget);
    return connection;
  }
  void round_trip() {
    for (int i = 0; i < 2; ++i) {
      io_.run_until_idle();
      loop_.run_until_idle();
    }
  }
  void settle() {
    io_.advance(50'000'000);
    loop_.run_until_idle();
  }
  void cancel() { std::exchange(reader_, nullptr)->on_end({.cause = plugin::EndCause::kCancelled}); }
  // False: there is no credit.
  bool send(const std::string& message) {
    if (transport_->credit == 0) return false;
    --transport_->credit;
    reader_->on_message(plugin::Buffer::copy_of({message.data(), message.size()}));
    return true;
  }
  void begin_stream() {
    send("a");
    round_trip();
    core_->writer->request(1);
    round_trip();
  }
  void respond(uint64_t size) {
    uint8_t* bytes = nullptr;
    const plugin::Buffer message = plugin::Buffer::allocate(size, &bytes);
    core_->writer->write({&message, 1});
  }

  quorate::test::ManualExecutor loop_, io_;
  plugin::Ref<quorate::test::FakeConnection> connection_;
  std::shared_ptr<Bridge> bridge_ = std::make_shared<Bridge>(&loop_, &io_, &connection_->pool());
  plugin::Ref<CoreEnd> core_ = plugin::make<CoreEnd>();
  plugin::Ref<TransportEnd> transport_ = plugin::make<TransportEnd>();
  plugin::Ref<BridgedConnection> bridged_ =
      plugin::make<BridgedConnection>(bridge_.get(), connection_.get(), core_.get(), nullptr);
  plugin::Ref<plugin::StreamReader> reader_;
};

TEST_F(BridgeTest, AResponseThatCrossesACancellationIsDropped) {
  respond(100'000);
  core_->writer->finish(0, {}, {});
  cancel();
  EXPECT_EQ(core_->events, "");
  round_trip();
  EXPECT_EQ(transport_->queued, 0u);
  EXPECT_TRUE(transport_->codes.empty());
  EXPECT_EQ(core_->events, ".");
}

TEST_F(BridgeTest, OutputCountsAtOnceAndUntilTheClientHasReadIt) {
  respond(200'000);
  EXPECT_EQ(connection_->charged(), 200'000);
  EXPECT_GT(core_->writer->queued_bytes(), 190'000u);
  round_trip();
  EXPECT_EQ(core_->writer->queued_bytes(), 200'000u);
  EXPECT_EQ(core_->events, "");
  transport_->queued = 100'000;
  reader_->on_writable();
  round_trip();
  EXPECT_EQ(core_->events, "+");
  transport_->queued = 0;
  settle();
  EXPECT_EQ(core_->writer->queued_bytes(), 0u);
  EXPECT_EQ(core_->events, "+");
}

TEST_F(BridgeTest, CoreIsWokenEvenIfTheTransportNeverSawAFullQueue) {
  respond(100'000);
  round_trip();
  transport_->queued = 0;
  respond(100'000);
  ASSERT_GT(core_->writer->queued_bytes(), connection_->limits().send_mark / 2);
  round_trip();
  EXPECT_EQ(core_->events, "+");
}

TEST_F(BridgeTest, ASmallUnreportedResponseDoesNotLookUnread) {
  respond(2500);
  EXPECT_EQ(core_->writer->queued_bytes(), 0u);
}

TEST_F(BridgeTest, ASmallReleaseIsReportedAtOnceWhileAResponseWaits) {
  flow::RemoteAccount& remote = bridged_->remote_account();
  remote.charge(2000);
  settle();
  remote.charge(-1000);
  round_trip();
  EXPECT_EQ(connection_->charged(), 2000);

  flow::Waiter waiter(loop_, {100'000}, 0, [](const std::optional<flow::Reservation>&) {});
  connection_->account().push_response(waiter, flow::Place::kBack);
  round_trip();
  EXPECT_EQ(connection_->charged(), 1000);
  remote.charge(-1000);
  round_trip();
  EXPECT_EQ(connection_->charged(), 0);
}

struct BridgeWithSmallBudget : BridgeTest {
  BridgeWithSmallBudget() : BridgeTest(1'500'000) {}
};

TEST_F(BridgeWithSmallBudget, OutputOverTheBudgetFailsItsCall) {
  for (int i = 0; i < 3; ++i) respond(1'100'000);
  round_trip();
  EXPECT_EQ(transport_->queued, 1'100'000u);
  EXPECT_EQ(transport_->codes, std::vector<uint32_t>{14});
}

// Otherwise the I/O thread would batch, and delay, the requests of a few clients.
TEST_F(BridgeTest, OldStreamsAndSequentialCallsAreNotConcurrency) {
  const auto other_core = plugin::make<CoreEnd>();
  const auto other_connection = connection_with(24 << 20);
  const auto other =
      plugin::make<BridgedConnection>(bridge_.get(), other_connection.get(), other_core.get(), nullptr);
  const auto call_together = [&](size_t count) {
    std::vector<plugin::Ref<plugin::StreamReader>> calls(count);
    for (auto& call : calls) other->on_call({}, transport_.get(), call.out());
    for (auto& call : calls) call->on_end({.cause = plugin::EndCause::kCancelled});
    round_trip();
  };
  call_together(20);
  EXPECT_EQ(bridge_->concurrency(), 21u);
  respond(1);
  round_trip();
  settle();
  EXPECT_EQ(bridge_->concurrency(), 0u);
  cancel();
  for (int i = 0; i < 20; ++i) call_together(1);
  EXPECT_EQ(bridge_->concurrency(), 1u);
  other->close();
  bridge_->drain();
}

TEST_F(BridgeTest, AUnaryCallGetsNoCreditAhead) {
  send("a");
  core_->writer->request(0);
  round_trip();
  EXPECT_FALSE(send("b"));
}

TEST_F(BridgeTest, AStreamsSmallMessagesCrossTogether) {
  core_->asks_at_once = true;
  for (int trips = 0; trips < 20; ++trips) {
    while (send("a")) continue;
    round_trip();
  }
  EXPECT_GT(core_->events.size(), 1000u);
}

TEST_F(BridgeTest, MessagesThatCameEarlyWaitForCreditInOrder) {
  begin_stream();
  ASSERT_TRUE(send("b") && send("c") && send(std::string(5000, 'd')));
  EXPECT_FALSE(send("e")) << "after a large one";
  reader_->on_half_close();
  round_trip();
  EXPECT_EQ(core_->events, "ab");
  EXPECT_GT(connection_->charged(), 5000);
  for (const char* expected : {"abc", "abcd|"}) {
    core_->writer->request(1);
    round_trip();
    EXPECT_EQ(core_->events, expected);
  }
}

TEST_F(BridgeTest, AStreamThatCoreDoesNotReadStopsItsClient) {
  begin_stream();
  int sent = 0;
  for (; sent < 1000 && send("b"); ++sent) round_trip();
  EXPECT_LT(sent, 100);
}

}  // namespace
}  // namespace quorate::host
