// The parts of SocketConnection, each without a connection.
#include <gtest/gtest.h>
#include <unistd.h>

#include "libs/io/net/deadline_timer.h"
#include "libs/io/net/handshake_limiter.h"
#include "libs/io/net/offer_table.h"
#include "libs/io/net/secure_layer.h"
#include "libs/io/net/sniff.h"
#include "libs/io/net/socket_input.h"
#include "libs/io/net/socket_output.h"
#include "support/host/echo_transport.h"
#include "support/manual_executor.h"

namespace quorate::host {
namespace {

plugin::ByteView bytes_of(std::string_view text) { return {text.data(), text.size()}; }

TEST(Sniff, RecognizesWhatTheListenerAllows) {
  using Kind = Sniffed::Kind;
  test::Echo echo;
  const auto transport = plugin::make<test::EchoTransport>(&echo);
  plugin::Transport* const transports[] = {transport.get()};
  const SniffOptions plain{.transports = transports};
  const SniffOptions all{.transports = transports, .allows_tls = true, .allows_offer = true};
  const std::string offer = offer_preface(0xfedcba9876543210);

  EXPECT_EQ(sniff(bytes_of("EC"), plain).kind, Kind::kNeedMore);
  EXPECT_EQ(sniff(bytes_of("ECHO more"), plain).transport, transport.get());
  EXPECT_EQ(sniff(bytes_of("\x16"), all).kind, Kind::kTls);
  EXPECT_EQ(sniff(bytes_of("\x16"), plain).kind, Kind::kUnknown);
  EXPECT_EQ(sniff(bytes_of(offer), all).member, 0xfedcba9876543210);
  EXPECT_EQ(sniff(bytes_of(offer.substr(0, 15)), all).kind, Kind::kNeedMore);
  EXPECT_EQ(sniff(bytes_of(offer + "x"), all).kind, Kind::kUnknown);
  EXPECT_EQ(sniff(bytes_of(offer), plain).kind, Kind::kUnknown);

  echo.preface.assign(kMaxSniffedBytes + 1, 'x');
  EXPECT_EQ(sniff(bytes_of(std::string(kMaxSniffedBytes - 1, 'x')), plain).kind, Kind::kNeedMore);
  EXPECT_EQ(sniff(bytes_of(std::string(kMaxSniffedBytes, 'x')), plain).kind, Kind::kUnknown);
}

TEST(OfferTable, KeepsTheNewestOfferOfEachMemberUpToItsLimit) {
  OfferTable<int> table;
  std::vector<int> connections(OfferTable<int>::kMaxOffers);
  for (size_t member = 0; member < connections.size(); ++member)
    EXPECT_EQ(table.add(member, &connections[member]), nullptr);
  int late = 0;
  EXPECT_EQ(table.add(1000, &late), &late);
  EXPECT_EQ(table.find(1000), nullptr);
  EXPECT_EQ(table.add(3, &late), &connections[3]);
  table.remove(&connections[3]);
  EXPECT_EQ(table.find(3), &late);
  table.remove(&late);
  EXPECT_EQ(table.find(3), nullptr);
}

TEST(HandshakeLimiter, LimitsEachHostAndTheTotalButLetsEveryHostBegin) {
  HandshakeLimiter limiter(/*max_total=*/12, /*max_per_host=*/10);
  std::vector<HandshakeLimiter::Ticket> tickets;
  const auto begin_all = [&](const std::string& host, bool is_peer) {
    const size_t before = tickets.size();
    while (auto ticket = limiter.try_begin(host + ":" + std::to_string(tickets.size()), is_peer))
      tickets.push_back(std::move(ticket));
    return tickets.size() - before;
  };
  EXPECT_EQ(begin_all("127.0.0.1", false), 10u);
  EXPECT_EQ(begin_all("127.0.0.1", true), HandshakeLimiter::kAlwaysAllowedPerHost);
  EXPECT_EQ(begin_all("127.0.0.2", false), HandshakeLimiter::kAlwaysAllowedPerHost);
  tickets.clear();
  EXPECT_EQ(begin_all("127.0.0.2", false), 10u);
}

class SocketPair {
 public:
  SocketPair() { EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds_), 0); }
  SocketPair(const SocketPair&) = delete;
  SocketPair& operator=(const SocketPair&) = delete;
  ~SocketPair() {
    for (const int fd : fds_) close(fd);
  }
  int fd() const { return fds_[0]; }
  int peer() const { return fds_[1]; }

 private:
  int fds_[2] = {-1, -1};
};

TEST(SocketInput, AShortReadEmptiesTheSocketUnlessThePeerHasHungUp) {
  const SocketPair sockets;
  SocketInput input;
  uint8_t buffer[4];
  ASSERT_EQ(write(sockets.peer(), "abcdef", 6), 6);
  input.read_ahead(sockets.fd(), buffer);
  input.on_events(EPOLLIN);
  EXPECT_EQ(input.take_read_ahead().bytes.size, 4u);
  EXPECT_TRUE(input.is_readable());
  EXPECT_EQ(input.read(sockets.fd(), buffer).bytes.size, 2u);
  EXPECT_FALSE(input.is_readable());

  ASSERT_EQ(write(sockets.peer(), "g", 1), 1);
  shutdown(sockets.peer(), SHUT_WR);
  input.on_events(EPOLLIN | EPOLLRDHUP);
  SocketInput moved = input.hand_off();
  EXPECT_FALSE(input.is_readable());
  EXPECT_EQ(moved.read(sockets.fd(), buffer).bytes.size, 1u);
  EXPECT_TRUE(moved.is_readable());
  EXPECT_TRUE(moved.read(sockets.fd(), buffer).is_end);
  EXPECT_FALSE(moved.is_wanted());
}

TEST(DeadlineTimer, SetsItsTimerOnlyForAnEarlierDeadline) {
  quorate::test::ManualExecutor executor;
  DeadlineTimer timer;
  int due = 0;
  const uint64_t start_ns = executor.now();
  const auto set = [&](uint64_t at_ns) { timer.set(executor, at_ns, [&due] { ++due; }); };
  set(start_ns + 20);
  set(start_ns + 10);
  set(start_ns + 30);
  EXPECT_EQ(executor.next_timer(), start_ns + 10);
  executor.advance(29);
  EXPECT_EQ(due, 0);
  executor.advance(1);
  EXPECT_EQ(due, 1);

  set(start_ns + 40);
  set(0);
  executor.advance(100);
  EXPECT_EQ(due, 1);
  set(start_ns + 200);
  timer.cancel(executor);
  EXPECT_EQ(executor.next_timer(), 0u);
}

plugin::Buffer piece_of(size_t size) { return plugin::Buffer::copy_of(bytes_of(std::string(size, 'x'))); }

TEST(SocketOutput, WakesItsSenderOnceWhenAFullSocketHasDrained) {
  constexpr uint64_t kMark = 64 << 10;
  const SocketPair sockets;
  SocketOutput output(kMark);
  uint64_t total = 0;
  output.count_in(&total);
  for (int64_t sent = 0; sent >= 0; sent = output.write(sockets.fd())) output.push(piece_of(1000));
  ASSERT_TRUE(output.is_blocked());
  EXPECT_EQ(total, output.queued());
  EXPECT_EQ(output.report_backlog(kMark), kMark);
  EXPECT_FALSE(output.take_wakeup(kMark));

  for (char buffer[4096]; read(sockets.peer(), buffer, sizeof buffer) > 0;) {
  }
  EXPECT_TRUE(output.unblock());
  EXPECT_GT(output.write(sockets.fd()), 0);
  EXPECT_EQ(total, 0u);
  EXPECT_TRUE(output.take_wakeup(kMark));
  EXPECT_FALSE(output.take_wakeup(kMark));
}

TEST(SocketOutput, AsksForLessWhileMuchIsQueuedForOtherClients) {
  constexpr uint64_t kMark = 64 << 10;
  SocketOutput output(kMark);
  uint64_t total = 0;
  output.count_in(&total);
  output.add_plaintext(5000);
  EXPECT_EQ(output.report_backlog(kMark), 5000u);
  EXPECT_FALSE(output.take_wakeup(kMark));
  total += 100 << 20;
  EXPECT_EQ(output.report_backlog(kMark), kMark);
  EXPECT_TRUE(output.take_wakeup(kMark));
}

TEST(SocketOutput, GetsBackWhatItHasLent) {
  const SocketPair sockets;
  SendHelper helper([] {});
  SocketOutput output(1000);
  output.push(piece_of(10));
  output.lend(sockets.fd(), helper);
  output.push(piece_of(7));
  std::optional<int64_t> sent;
  while (!sent) sent = output.collect(helper);
  EXPECT_EQ(*sent, 10);
  EXPECT_EQ(SocketOutput(output.hand_off()).queued(), 7u);
  EXPECT_EQ(output.queued(), 0u);

  output.push(piece_of(3));
  output.lend(sockets.fd(), helper);
  output.clear(&helper);
  EXPECT_FALSE(output.is_lent());
  EXPECT_EQ(output.queued(), 0u);
}

// Secures at its first read, passes bytes through unchanged, and sends "bye" when it is closed.
class PassingFilter final : public plugin::Counted<plugin::Filter> {
 public:
  plugin::Status from_wire(plugin::ByteView bytes, plugin::FilterSink* sink) noexcept override {
    if (bytes.data[0] == 'S') sink->secured(bytes_of("h2"), bytes_of("alice"));
    sink->plaintext(bytes);
    return {};
  }
  plugin::Status to_wire(plugin::View<plugin::Buffer> bytes, plugin::FilterSink* sink) noexcept override {
    sink->to_wire(bytes);
    return {};
  }
  plugin::Status resume(plugin::FilterSink*) noexcept override { return {}; }
  plugin::Status close(plugin::FilterSink* sink) noexcept override {
    const plugin::Buffer bye = plugin::Buffer::copy_of(bytes_of("bye"));
    return to_wire({&bye, 1}, sink);
  }
};

class PassingChannel final : public plugin::Counted<plugin::Channel> {
 public:
  plugin::Status secure(const plugin::ConnectionInfo&, plugin::Side, plugin::ByteView, plugin::ByteView,
                        plugin::Filter** out) noexcept override {
    *out = new PassingFilter;
    return {};
  }
};

TEST(SecureLayer, DeliversNothingBeforeTheHandshakeAndEncryptsOnDemand) {
  HandshakeLimiter limiter(1, 1);
  SocketOutput output(1000);
  SecureLayer layer(output, limiter.try_begin("host:1", false), nullptr);
  plugin::ConnectionInfo info;
  ASSERT_TRUE(layer.open(*plugin::make<PassingChannel>(), info, "", "h2").ok());
  std::vector<uint8_t> early, plaintext;
  EXPECT_EQ(layer.decrypt(bytes_of("early"), &early).code(), plugin::Code::kInternal);
  EXPECT_TRUE(layer.decrypt(bytes_of("Secret"), &plaintext).ok());
  EXPECT_EQ(plaintext.size(), 6u);
  layer.describe(&info);
  EXPECT_EQ(std::string_view(info.principal.chars(), info.principal.size), "alice");
  EXPECT_FALSE(limiter.try_begin("host:2", false));
  EXPECT_FALSE(layer.end_handshake());
  EXPECT_TRUE(limiter.try_begin("host:2", false));
  EXPECT_FALSE(layer.can_hand_off());

  layer.send(piece_of(10));
  EXPECT_EQ(output.queued(), 10u);
  EXPECT_EQ(output.ready_pieces(), 0u);
  EXPECT_TRUE(layer.encrypt().ok());
  EXPECT_EQ(output.queued(), 10u);
  EXPECT_EQ(output.ready_pieces(), 1u);
  layer.close();
  layer.close();
  EXPECT_EQ(output.queued(), 13u);
}

}  // namespace
}  // namespace quorate::host
