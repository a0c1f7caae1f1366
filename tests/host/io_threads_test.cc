// Connections on I/O threads: when they move, and that neither sessions nor clients can tell.
#include <random>

#include "net_fixture.h"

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
  void serve(bool eager) {
    NetOptions options;
    options.io_threads = 2;
    options.eager_io_threads = eager;
    net = std::make_unique<Net>(&loop, nullptr, options);
    listener_.limits.send_mark = 100'000;
    address_ = listen(listener_);
  }
  EchoSession* connect(Client* client) {
    client->connect(address_);
    bool wrote = false;
    std::string answer;
    EXPECT_TRUE(until([&] {
      if (!wrote) wrote = client->write("ECHO") == 4;
      client->read(&answer);
      return answer == "ECHO";
    }));
    return echo.live.back();
  }
  // Every client sends a request, and waits for its echo without letting the loop sleep.
  void round(std::vector<Client>& clients) {
    for (Client& client : clients) ASSERT_EQ(client.write("ping"), 4);
    for (Client& client : clients) {
      std::string answer;
      while (client.read(&answer) && answer.size() < 4) loop.turn(false);
      ASSERT_EQ(answer, "ping");
    }
  }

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
  round(clients);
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

TEST_F(IoThreadsTest, WhatCameBeforeTheEndIsDeliveredAndAnswered) {
  serve(true);
  Client client;
  connect(&client);
  ASSERT_EQ(net->connections_on_threads(), 1u);
  const std::string last = pattern(0, 30'000);
  ASSERT_EQ(client.write(last), std::ssize(last));
  shutdown(client.fd, SHUT_WR);
  std::string answer;
  ASSERT_TRUE(until([&] { return !client.read(&answer); }));
  EXPECT_TRUE(answer == last);
  EXPECT_EQ(echo.eof, 1);
}

TEST_F(IoThreadsTest, AResetEndsTheSession) {
  serve(true);
  Client client;
  connect(&client);
  const linger at_once{1, 0};
  setsockopt(client.fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
  client.close();
  EXPECT_TRUE(until([&] { return net->connections() == 0; }));
  EXPECT_EQ(net->connections_on_threads(), 0u);
}

TEST_F(IoThreadsTest, InputForAPausedSessionIsBoundedAndCharged) {
  serve(true);
  Client client;
  EchoSession* session = connect(&client);
  std::string received;
  echo.on_data = [&](EchoSession*, plugin::ByteView bytes) {
    received.append(bytes.chars(), bytes.size);
    return plugin::Status();
  };
  session->connection->pause_read();
  uint64_t sent = 0;
  ASSERT_TRUE(until([&] {
    const ssize_t size = client.write(pattern(sent, 65'536));
    sent += static_cast<uint64_t>(std::max<ssize_t>(size, 0));
    return size < 0 && net->connections_on_threads() == 0;
  }));
  EXPECT_EQ(received, "");
  EXPECT_GT(net->charged_bytes(), 0u);
  EXPECT_LE(net->charged_bytes(), 512u << 10);
  session->connection->resume_read();
  ASSERT_TRUE(until([&] { return received.size() == sent; }));
  EXPECT_TRUE(received == pattern(0, sent));
  EXPECT_EQ(net->charged_bytes(), 0u);
}

// The client reads all the time, so most of these wake-ups come from the thread and not from a full socket.
TEST_F(IoThreadsTest, ASessionThatWaitsForRoomIsWoken) {
  serve(true);
  Client client;
  constexpr uint64_t kAll = 20'000'000, kPiece = 20'000;
  uint64_t sent = 0;
  echo.on_writable = [&](EchoSession* session) {
    for (; sent < kAll && session->connection->queued_bytes() < listener_.limits.send_mark; sent += kPiece)
      session->send(pattern(sent, kPiece));
  };
  echo.on_writable(connect(&client));
  std::string received;
  ASSERT_TRUE(until([&] { return client.read(&received) && received.size() == kAll; }, 60'000));
  EXPECT_TRUE(received == pattern(0, kAll));
}

TEST_F(IoThreadsTest, OnlyAClientThatHasReadMuchIsGivenMoreThanTheSendMark) {
  serve(true);
  Client client;
  EchoSession* const session = connect(&client);
  uint64_t sent = 0, allowed = 0;
  echo.on_writable = [&](EchoSession*) {
    for (; sent < allowed && session->connection->queued_bytes() < listener_.limits.send_mark; sent += 20'000)
      session->send(pattern(sent, 20'000));
  };
  std::string received;
  // Returns how much of it the session could queue in one loop iteration.
  const auto transfer = [&](uint64_t bytes) {
    EXPECT_TRUE(until([&] { return session->connection->queued_bytes() < 1000; }));
    allowed += bytes;
    echo.on_writable(session);
    loop.turn(false);
    const uint64_t at_once = sent - received.size();
    EXPECT_TRUE(until([&] { return client.read(&received) && received.size() == allowed; }, 60'000));
    return at_once;
  };
  EXPECT_LT(transfer(2'000'000), 1'000'000u);
  while (allowed < 9'000'000) transfer(100'000);
  const uint64_t at_once = transfer(5'000'000);
  EXPECT_GT(at_once, 1'000'000u);
  EXPECT_LT(at_once, 3'000'000u);
  EXPECT_TRUE(received == pattern(0, allowed));
}

// Clients write and read at random paces, sessions pause and resume, and connections end in every way.
TEST_F(IoThreadsTest, EveryByteArrivesOnceAndInOrder) {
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
  serve(true);
  std::vector<Stream> streams(20);
  const auto renew = [&](Stream& s) {
    if (s.connection) s.connection->resume_read();  // or it would never see the end
    s.client.close();
    s.sent = s.received = 0;
    s.connection = connect(&s.client)->connection;
  };
  for (Stream& s : streams) renew(s);
  uint64_t on_threads = 0;
  for (int turn = 0; turn < 600; ++turn) {
    for (Stream& s : streams) {
      const ssize_t size = s.client.write(pattern(s.sent, 1 + random() % (one_in(30) ? 200'000 : 300)));
      s.sent += static_cast<uint64_t>(std::max<ssize_t>(size, 0));
      ASSERT_TRUE(!one_in(3) || s.read()) << "turn " << turn;
      one_in(20) ? s.connection->pause_read() : s.connection->resume_read();
      if (!one_in(200)) continue;
      if (one_in(2))
        s.connection->close(one_in(2) ? plugin::CloseMode::kAbort : plugin::CloseMode::kGraceful);
      renew(s);
    }
    loop.turn(false);
    on_threads += net->connections_on_threads();
  }
  EXPECT_GT(on_threads, 600u);
  for (Stream& s : streams) {
    s.connection->resume_read();
    bool is_right = true;
    ASSERT_TRUE(until([&] { return !(is_right = is_right && s.read()) || s.received == s.sent; }));
    EXPECT_TRUE(is_right);
  }
  EXPECT_TRUE(until([&] { return net->charged_bytes() == 0; }));
}

}  // namespace
}  // namespace quorate::host::test
