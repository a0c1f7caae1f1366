// Connections on I/O threads: when the threads run, the shared budgets, and the ways to end.
#include <poll.h>

#include <random>

#include "quorate/plugin/transport_room.h"
#include "support/host/net_fixture.h"
#include "support/host/stream_transport.h"

namespace quorate::host::test {
namespace {

// Byte n of every stream is n modulo 251.
std::string pattern(uint64_t from, uint64_t size) {
  std::string bytes(size, '\0');
  for (uint64_t i = 0; i < size; ++i) bytes[i] = static_cast<char>((from + i) % 251);
  return bytes;
}

class IoThreadsTest : public NetTest {
 protected:
  ~IoThreadsTest() override {
    net.reset();
    for (const auto& call : core_.calls) EXPECT_FALSE(call->writer);
  }
  void serve(bool eager, NetOptions options = {}) {
    options.io_threads = 2;
    options.eager_io_threads = eager;
    net = std::make_unique<Net>(&loop, &core_, options);
    listener_.transports = {stream_.get()};
    listener_.limits.send_mark = 100'000;
    address_ = listen(listener_);
  }
  EchoCalls::Call* connect(Client* client) {
    client->connect(address_);
    bool wrote = false;
    std::string reply;
    EXPECT_TRUE(until([&] {
      if (!wrote) wrote = client->write("ECHO") == 4;
      client->read(&reply);
      return reply == "ECHO";
    }));
    return core_.calls.back().get();
  }
  // Every client sends a request, and waits for its echo without letting the loop sleep.
  void round(std::vector<Client>& clients) {
    for (Client& client : clients) ASSERT_EQ(client.write("ping"), 4);
    for (Client& client : clients) {
      std::string reply;
      while (client.read(&reply) && reply.size() < 4) loop.turn(false);
      ASSERT_EQ(reply, "ping");
    }
  }

  plugin::Ref<StreamTransport> stream_ = plugin::make<StreamTransport>();
  EchoCalls core_;
  ListenOptions listener_;
  std::string address_;
};

TEST_F(IoThreadsTest, BusyConnectionsMoveAndQuietOnesComeBack) {
  serve(false);
  std::vector<Client> clients(40);
  for (Client& client : clients) connect(&client);
  EXPECT_EQ(net->connections_on_threads(), 0u);
  for (int i = 0; i < 100'000 && net->connections_on_threads() != clients.size(); ++i) round(clients);
  ASSERT_EQ(net->connections_on_threads(), clients.size());
  round(clients);
  EXPECT_TRUE(until([&] { return net->connections_on_threads() == 0; }));
  EXPECT_NE(stream_->counts.bytes_on_threads.exchange(0), 0u);
  clients.resize(1);
  round(clients);
  EXPECT_EQ(stream_->counts.bytes_on_threads, 0u);
}

TEST_F(IoThreadsTest, OneClientStaysOnTheLoopHoweverBusy) {
  serve(false);
  std::vector<Client> clients(1);
  connect(clients.data());
  for (int i = 0; i < 5000; ++i) round(clients);
  EXPECT_TRUE(loop.is_busy());
  EXPECT_EQ(net->connections_on_threads(), 0u);
}

TEST_F(IoThreadsTest, MembersStayOnTheLoop) {
  listener_.role = plugin::ListenerRole::kPeer;
  serve(true);
  Client member;
  connect(&member);
  EXPECT_EQ(net->connections_on_threads(), 0u);
}

TEST_F(IoThreadsTest, ATransportWithoutAnInstanceStaysOnTheLoop) {
  serve(true);
  stream_->fails = true;
  for (const bool opts_in : {false, true}) {
    stream_->opts_in = opts_in;
    Client client;
    connect(&client);
  }
  EXPECT_EQ(stream_->counts.bytes_on_loop, 8u);
}

TEST_F(IoThreadsTest, AThreadStopsReadingWhileTheLoopStandsStill) {
  serve(true);
  std::vector<Client> clients(1);
  Client& client = clients[0];
  connect(&client);
  round(clients);  // the thread watches the socket from now on
  uint64_t sent = 0;
  for (pollfd socket{client.fd, POLLOUT, 0}; sent < 100'000'000 && poll(&socket, 1, 300) == 1;)
    sent += static_cast<uint64_t>(std::max<ssize_t>(client.write(pattern(sent, 65'536)), 0));
  EXPECT_GT(stream_->counts.bytes_on_threads, 100'000u);
  ASSERT_LT(stream_->counts.bytes_on_threads, 4'000'000u);
  std::string received;
  ASSERT_TRUE(until([&] { return client.read(&received) && received.size() == sent; }, 60'000));
  EXPECT_TRUE(received == pattern(0, sent));
}

// The parameter: the threads run. Otherwise the loop begins by running their groups.
class IoGroupTest : public IoThreadsTest, public ::testing::WithParamInterface<bool> {
 protected:
  // Has the transport charge that much. False: it was refused.
  bool charge(Client& client, uint64_t bytes) {
    stream_->counts.charge_per_read = bytes;
    client.write("x");
    std::string reply;
    EXPECT_TRUE(until([&] { return !client.read(&reply) || !reply.empty(); }));
    return !reply.empty();
  }
};
INSTANTIATE_TEST_SUITE_P(Threads, IoGroupTest, ::testing::Bool());

TEST_P(IoGroupTest, WhatCameBeforeTheEndIsDeliveredAndGetsAResponse) {
  serve(GetParam());
  Client client;
  connect(&client);
  const std::string last = pattern(0, 30'000);
  ASSERT_EQ(client.write(last), std::ssize(last));
  shutdown(client.fd, SHUT_WR);
  std::string reply;
  ASSERT_TRUE(until([&] { return !client.read(&reply); }));
  EXPECT_TRUE(reply == last);
}

TEST_P(IoGroupTest, AResetEndsTheCall) {
  serve(GetParam());
  Client client;
  const auto* call = connect(&client);
  const linger at_once{1, 0};
  setsockopt(client.fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
  client.close();
  EXPECT_TRUE(until([&] { return net->connections() == 0; }));
  EXPECT_FALSE(call->writer);
  EXPECT_EQ(net->connections_on_threads(), 0u);
}

TEST_P(IoGroupTest, ADrainReachesTheSessionAndItsTimerRuns) {
  serve(GetParam());
  Client client;
  connect(&client);
  bool is_drained = false;
  net->drain([&] { is_drained = true; });
  std::string rest;
  EXPECT_TRUE(until([&] { return !client.read(&rest); }));
  client.close();
  EXPECT_TRUE(until([&] { return is_drained; }));
}

TEST_P(IoGroupTest, AllThreadsShareOneTotalBudget) {
  serve(GetParam(), {.buffers = {.total_budget = 10'000'000}});
  Client first, second;
  connect(&first);
  plugin::Room* const room = room_of(connect(&second)->connection.get());
  EXPECT_TRUE(room->has_room(2'000'000));
  EXPECT_TRUE(charge(first, 9'000'000));
  ASSERT_TRUE(until([&] { return charged_bytes() >= 9'000'000; }));
  EXPECT_FALSE(room->has_room(2'000'000));
  EXPECT_FALSE(charge(second, 2'000'000));
}

TEST_P(IoGroupTest, CoreAndTheTransportShareAConnectionsBudget) {
  serve(GetParam(), {.buffers = {.connection_budget = 1'000'000}});
  Client client;
  EXPECT_TRUE(connect(&client)->connection->charge(600'000));
  EXPECT_TRUE(charge(client, 300'000));
  EXPECT_FALSE(charge(client, 300'000));
  EXPECT_TRUE(until([&] { return charged_bytes() == 0; }));
}

TEST_P(IoGroupTest, ACallThatWaitsForItsClientIsWoken) {
  serve(GetParam());
  Client client;
  auto* call = connect(&client);
  constexpr uint64_t kAll = 20'000'000, kPiece = 20'000;
  uint64_t sent = 0;
  call->writables = 1;
  std::string received;
  ASSERT_TRUE(until(
      [&] {
        const bool is_woken = std::exchange(call->writables, 0) != 0;
        for (; is_woken && sent < kAll && call->writer->queued_bytes() < listener_.limits.send_mark;
             sent += kPiece) {
          const plugin::Buffer piece = plugin::Buffer::copy_of({pattern(sent, kPiece).data(), kPiece});
          call->writer->write({&piece, 1});
        }
        return client.read(&received) && received.size() == kAll;
      },
      60'000));
  EXPECT_TRUE(received == pattern(0, kAll));
}

class OutputWindowTest : public IoGroupTest {
 protected:
  // Writes as core does, in one iteration, until the call looks congested. Returns the bytes.
  uint64_t burst(EchoCalls::Call* call) const {
    static const plugin::Buffer kPiece = plugin::Buffer::copy_of({pattern(0, 10'000).data(), 10'000});
    uint64_t bytes = 0;
    for (; bytes < 5'000'000 && call->writer->queued_bytes() <= listener_.limits.send_mark / 2;
         bytes += kPiece.size())
      call->writer->write({&kPiece, 1});
    return bytes;
  }
  void transfer(EchoCalls::Call* call, Client& client, uint64_t bytes) {
    const uint64_t charged = charged_bytes();
    uint64_t sent = 0;
    std::string received;
    ASSERT_TRUE(until(
        [&] {
          const bool is_idle =
              client.read(&received) && received.size() == sent && charged_bytes() <= charged;
          if (!is_idle || sent >= bytes) return is_idle;
          // Small enough not to fill the socket.
          const plugin::Buffer piece = plugin::Buffer::copy_of({pattern(0, 40'000).data(), 40'000});
          call->writer->write({&piece, 1});
          sent += piece.size();
          return false;
        },
        60'000));
  }
};
INSTANTIATE_TEST_SUITE_P(Threads, OutputWindowTest, ::testing::Bool());

TEST_P(OutputWindowTest, OnlyAClientThatReadsGetsMuchInOneRoundTrip) {
  serve(GetParam());
  Client reader, newcomer;
  auto* call = connect(&reader);
  transfer(call, reader, 1'000'000);
  EXPECT_NEAR(burst(call), 550'000, 100'000);
  EXPECT_LT(burst(connect(&newcomer)), listener_.limits.send_mark);
}

TEST_P(OutputWindowTest, BesideMuchUnreadOutputOnlyAProvenReaderHasIt) {
  serve(GetParam());
  Client proven, unproven, stalled;
  auto *first = connect(&proven), *second = connect(&unproven);
  transfer(first, proven, 9'000'000);
  transfer(second, unproven, 1'000'000);
  connect(&stalled)->connection->charge(3'000'000);
  EXPECT_GT(burst(first), 450'000u);
  EXPECT_LT(burst(second), listener_.limits.send_mark);
}

TEST_P(OutputWindowTest, NobodyHasItWhenMemoryIsShort) {
  serve(GetParam(), {.buffers = {.total_budget = 10'000'000}});
  Client proven, stalled;
  auto* call = connect(&proven);
  transfer(call, proven, 9'000'000);
  connect(&stalled)->connection->charge(6'000'000);
  EXPECT_LT(burst(call), listener_.limits.send_mark);
}

// Clients write and read at random paces, and connections end in every way.
TEST_P(IoGroupTest, EveryByteArrivesOnceAndInOrder) {
  const char* given = std::getenv("QUORATE_SEED");
  const uint64_t seed = given == nullptr ? 1 : std::strtoull(given, nullptr, 10);
  SCOPED_TRACE("QUORATE_SEED=" + std::to_string(seed));
  std::mt19937_64 random(seed);
  const auto one_in = [&](uint64_t n) { return random() % n == 0; };
  struct Stream {
    Client client;
    plugin::Ref<plugin::Connection> connection;
    uint64_t sent = 0, received = 0;
    bool read() {
      std::string bytes;
      client.read(&bytes);
      received += bytes.size();
      return bytes == pattern(received - bytes.size(), bytes.size());
    }
  };
  serve(GetParam());
  std::vector<Stream> streams(20);
  const auto renew = [&](Stream& s) {
    s.client.close();
    s.sent = s.received = 0;
    s.connection = connect(&s.client)->connection;
  };
  for (Stream& s : streams) renew(s);
  for (int iteration = 0; iteration < 600; ++iteration) {
    for (Stream& s : streams) {
      const ssize_t size = s.client.write(pattern(s.sent, 1 + random() % (one_in(30) ? 200'000 : 300)));
      s.sent += static_cast<uint64_t>(std::max<ssize_t>(size, 0));
      ASSERT_TRUE(!one_in(3) || s.read()) << "iteration " << iteration;
      if (!one_in(200)) continue;
      if (one_in(2))
        s.connection->close(one_in(2) ? plugin::CloseMode::kAbort : plugin::CloseMode::kGraceful);
      renew(s);
    }
    loop.turn(false);
  }
  for (Stream& s : streams) {
    bool is_right = true;
    ASSERT_TRUE(until([&] { return !(is_right = is_right && s.read()) || s.received == s.sent; }));
    EXPECT_TRUE(is_right);
  }
  EXPECT_TRUE(until([&] { return charged_bytes() == 0; }));
}

}  // namespace
}  // namespace quorate::host::test
