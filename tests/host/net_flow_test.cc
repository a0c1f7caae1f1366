// Back-pressure, closing, order and re-entrancy of connections.
#include <sys/ioctl.h>

#include <algorithm>
#include <map>

#include "libs/io/net/read_pace.h"
#include "quorate/plugin/transport_room.h"
#include "support/host/net_fixture.h"

namespace quorate::host::test {
namespace {

using plugin::CloseMode;
using plugin::Code;
using plugin::Status;

// A session in reach of the test, and its client.
class FlowTest : public NetTest {
 protected:
  EchoSession* connect(Client* c, const ListenOptions& options = {}) {
    c->connect(listen(options));
    return greet(c);
  }
  // To whom little may wait, and who is sent more than it reads.
  EchoSession* connect_with_mark(Client* c) {
    start();
    echo.echoes = false;
    ListenOptions options;
    options.limits.send_mark = 100'000;
    return connect(c, options);
  }
  EchoSession* greet(Client* c) {
    size_t before = echo.live.size();
    bool wrote = false;
    EXPECT_TRUE(until([&] {
      if (!wrote) wrote = c->write("ECHO") == 4;
      return echo.live.size() > before;
    }));
    return echo.live.empty() ? nullptr : echo.live.back();
  }
};

class TwoClients : public FlowTest {
 protected:
  void greet_two(const NetOptions& options) {
    start(options);
    const std::string bound = listen();
    a_.connect(bound);
    b_.connect(bound);
    one_ = greet(&a_);
    two_ = greet(&b_);
    ASSERT_TRUE(one_ != nullptr && two_ != nullptr);
  }
  Client a_, b_;
  EchoSession* one_ = nullptr;
  EchoSession* two_ = nullptr;
};

TEST_F(FlowTest, ASlowReaderIsToldOnceWhenItsQueueHasHalved) {
  Client c;
  EchoSession* s = connect_with_mark(&c);
  ASSERT_NE(s, nullptr);
  uint64_t at_call = UINT64_MAX;
  echo.on_writable = [&](EchoSession* me) { at_call = std::min(at_call, me->connection->queued_bytes()); };
  const std::string chunk(1'000'000, 'x');
  for (int i = 0; i < 16; ++i) s->send(chunk);  // always accepted
  EXPECT_EQ(s->connection->queued_bytes(), 16'000'000u);
  for (int i = 0; i < 20; ++i) loop.turn(false);
  EXPECT_GT(s->connection->queued_bytes(), 100'000u) << "the kernel cannot hold all of it";
  EXPECT_EQ(echo.writable, 0);
  std::string got;
  ASSERT_TRUE(until([&] {
    c.read(&got);
    return got.size() == 16'000'000;
  }));
  EXPECT_EQ(echo.writable, 1);
  EXPECT_LE(at_call, 50'000u);
  EXPECT_EQ(s->connection->queued_bytes(), 0u);
  // Never over the mark: no call.
  s->send("small");
  ASSERT_TRUE(until([&] {
    c.read(&got);
    return got.size() == 16'000'005;
  }));
  EXPECT_EQ(echo.writable, 1);
}

// A crowd may stand still: what each of them is to get is left where it is made.
TEST_F(FlowTest, ASocketThatTakesNothingIsAsGoodAsFull) {
  Client c;
  EchoSession* s = connect_with_mark(&c);
  ASSERT_NE(s, nullptr);
  echo.on_writable = [](EchoSession* me) { EXPECT_LE(me->connection->queued_bytes(), 50'000u); };
  const std::string some(10'000, 'x');
  size_t sent = 0;
  while (s->connection->queued_bytes() < 100'000 && sent < 100'000'000) {
    s->send(some);
    sent += some.size();
    loop.turn(false);
  }
  ASSERT_LT(sent, 100'000'000u) << "nobody reads";
  EXPECT_EQ(s->connection->queued_bytes(), 100'000u) << "of less than 10,000";
  EXPECT_EQ(echo.writable, 0);
  std::string got;
  ASSERT_TRUE(until([&] {
    c.read(&got);
    return got.size() == sent;
  }));
  EXPECT_EQ(s->connection->queued_bytes(), 0u);
  EXPECT_EQ(echo.writable, 1);
}

TEST(ReadPace, KeepsTurnsShortAndSharesThem) {
  constexpr uint64_t kMiB = 1u << 20;
  ReadPace pace;
  uint64_t now = 1;
  auto turn = [&](uint64_t lasted_ms, bool crowded) {
    now += lasted_ms * kMs;
    pace.turn(now, crowded);
    uint64_t most = 0;
    for (; !pace.is_over(); most += 4096) pace.took(4096);
    return most;
  };
  EXPECT_EQ(turn(1, false), kMiB);
  EXPECT_EQ(turn(500, false), kMiB) << "it slept: that says nothing";
  EXPECT_EQ(turn(500, true), kMiB / 2);
  EXPECT_EQ(turn(20, true), kMiB / 2);
  for (int i = 0; i < 10; ++i) turn(500, true);
  EXPECT_EQ(turn(500, true), 128u << 10) << "something is always read";
  EXPECT_EQ(turn(1, true), 256u << 10);
  for (int i = 0; i < 9; ++i) turn(1, true);
  pace.turn(now += kMs, true);  // 4 MiB, and never more
  EXPECT_EQ(pace.share(0), ReadPace::kMostShare);
  EXPECT_EQ(pace.share(127), 32u << 10);
  EXPECT_EQ(pace.share(100'000), ReadPace::kLeastShare);
  pace.took(4 * kMiB);
  EXPECT_EQ(pace.share(0), ReadPace::kLeastShare) << "who comes late in a turn is heard, too";
}

// Each has sent more than a turn may take of all of them together.
TEST_F(FlowTest, WhoSaysLittleIsHeardBesideManyWhoSayMuch) {
  constexpr size_t kMany = 100;
  start();
  echo.echoes = false;
  const std::string address = listen();
  std::vector<Client> many(kMany);
  for (Client& c : many) {
    c.connect(address);
    ASSERT_NE(greet(&c), nullptr);
  }
  Client other(address);
  EchoSession* quiet = greet(&other);
  uint64_t read = 0;
  echo.on_data = [&](EchoSession*, plugin::ByteView bytes) {
    read += bytes.size;
    return Status();
  };
  const std::string much(60'000, 'x');
  uint64_t written = 0;
  for (Client& c : many) written += static_cast<uint64_t>(std::max<ssize_t>(0, c.write(much)));
  ASSERT_GT(written, 5'000'000u);
  other.write("little");
  loop.turn(false);
  EXPECT_EQ(quiet->received, 10u);
  EXPECT_GT(read, 1u << 20);
  EXPECT_LT(read, 2u << 20) << "the turn took too much";
  ASSERT_TRUE(until([&] { return read == written + 6; })) << "all of it comes in the end";
}

TEST_F(FlowTest, PiecesOfATurnLeaveInOrderAndManyAtOnce) {
  start();
  echo.echoes = false;
  Client c;
  EchoSession* s = connect(&c);
  ASSERT_NE(s, nullptr);
  std::string expected;
  for (int i = 0; i < 5000; ++i) {
    std::string piece = "piece " + std::to_string(i) + ";";
    expected += piece;
    s->send(piece);
    s->send("");
  }
  uint64_t before = loop.turns();
  loop.turn(false);
  std::string got;
  c.read(&got);
  ASSERT_TRUE(until([&] {
    c.read(&got);
    return got.size() == expected.size();
  }));
  EXPECT_EQ(got, expected);
  EXPECT_LE(loop.turns() - before, 10u);
}

TEST_F(FlowTest, FlushComesOnceAtTheEndOfTheTurnAfterDeferredTasks) {
  start();
  echo.echoes = false;
  Client c;
  EchoSession* s = connect(&c);
  ASSERT_NE(s, nullptr);
  std::string order;
  echo.on_flush = [&](EchoSession* me) {
    order += "F";
    me->send("flushed");
  };
  loop.post([&] {
    s->connection->request_flush();
    s->connection->request_flush();
    loop.defer([&] {
      order += "d";
      s->connection->request_flush();
    });
    order += "p";
  });
  loop.turn(false);
  EXPECT_EQ(order, "pdF");
  std::string got;
  ASSERT_TRUE(until([&] {
    c.read(&got);
    return got == "flushed";
  }));
  EXPECT_EQ(order, "pdF");
}

TEST_F(FlowTest, APausedConnectionReadsNothingAndLosesNothing) {
  start();
  Client c;
  EchoSession* s = connect(&c);
  ASSERT_NE(s, nullptr);
  s->connection->pause_read();
  uint64_t before = s->received;
  std::string sent(300'000, 'y');  // more than one turn's share, so that some is left over on purpose
  size_t at = 0;
  for (int i = 0; i < 50; ++i) {
    ssize_t n = c.write(sent.substr(at));
    if (n > 0) at += static_cast<size_t>(n);
    loop.turn(false);
  }
  EXPECT_EQ(s->received, before);
  loop.post([&] { s->connection->resume_read(); });
  std::string got;
  ASSERT_TRUE(until([&] {
    ssize_t n = at < sent.size() ? c.write(sent.substr(at)) : 0;
    if (n > 0) at += static_cast<size_t>(n);
    c.read(&got);
    return s->received == before + sent.size();
  }));
}

// Connections that are ready in the same turn are read from before the first of them is told.
TEST_F(FlowTest, WhatIsReadAheadArrivesOnceAndInOrderOrNotAtAll) {
  start();
  const std::string bound = listen();
  std::vector<Client> clients(70);
  std::vector<EchoSession*> sessions;
  std::map<EchoSession*, std::string> sent, heard;
  for (Client& c : clients) {
    c.connect(bound);
    sessions.push_back(greet(&c));
  }
  // The first one that is told ends another, and pauses a third.
  EchoSession *aborted = nullptr, *paused = nullptr;
  echo.on_data = [&](EchoSession* me, plugin::ByteView bytes) {
    heard[me].append(bytes.chars(), bytes.size);
    if (aborted != nullptr) return Status();
    const auto next = std::ranges::find(sessions, me) + 1;
    (aborted = next[0])->connection->close(CloseMode::kAbort);
    (paused = next[1])->connection->pause_read();
    return Status();
  };
  for (size_t i = 0; i < clients.size(); ++i) {
    std::string& text = sent[sessions[i]];
    const size_t size = i % 2 == 0 ? 2015 + i : 1 + 100 * i;  // around what is read ahead, and far from it
    while (text.size() < size) text += std::to_string(i * 10'000 + text.size());
    text.resize(size);
    ASSERT_EQ(clients[i].write(text), std::ssize(text));
  }
  ASSERT_TRUE(until([&] { return heard.size() >= clients.size() - 2 && echo.closed == 1; }));
  paused->connection->resume_read();
  sent.erase(aborted);
  EXPECT_TRUE(until([&] { return heard == sent; }));
}

TEST_F(FlowTest, GracefulCloseWritesWhatIsQueuedAndThenEnds) {
  start();
  echo.echoes = false;
  Client c;
  EchoSession* s = connect(&c);
  ASSERT_NE(s, nullptr);
  echo.on_data = [&](EchoSession* me, plugin::ByteView) {
    me->send(std::string(3'000'000, 'z'));
    me->connection->close(CloseMode::kGraceful);
    me->send("never");
    me->connection->close(CloseMode::kGraceful);
    EXPECT_EQ(echo.closed, 0) << "not while on_data runs";
    return Status();
  };
  // The client has sent more than the session will read: a plain close() would turn into a reset and lose the
  // answer.
  ASSERT_GT(c.write("go"), 0);
  ASSERT_TRUE(until([&] { return echo.live.empty() || s->connection->queued_bytes() != 0; }));
  ASSERT_GT(c.write("unread bytes"), 0);
  std::string got;
  ASSERT_TRUE(until([&] { return !c.read(&got); }));
  EXPECT_EQ(got.size(), 3'000'000u);
  EXPECT_EQ(got.find('n'), std::string::npos);
  EXPECT_EQ(echo.closed, 1);
  c.close();
  ASSERT_TRUE(until([&] { return net->connections() == 0; }));
}

TEST_F(FlowTest, APeerThatStaysAfterAGracefulCloseIsDropped) {
  start();
  Client c;
  EchoSession* s = connect(&c);
  ASSERT_NE(s, nullptr);
  s->connection->close(CloseMode::kGraceful);
  ASSERT_TRUE(until([&] { return net->connections() == 0; }, 5'000));  // the client keeps its end open
  EXPECT_EQ(echo.closed, 1);
}

TEST_F(FlowTest, AbortInsideOnDataComesAfterIt) {
  start();
  echo.echoes = false;
  Client c;
  EchoSession* s = connect(&c);
  ASSERT_NE(s, nullptr);
  plugin::Ref<plugin::Connection> connection = s->connection;
  echo.on_data = [&](EchoSession* me, plugin::ByteView) {
    me->connection->close(CloseMode::kAbort);
    EXPECT_EQ(echo.closed, 0);
    me->send("lost");
    return Status();
  };
  ASSERT_GT(c.write("go"), 0);
  std::string got;
  ASSERT_TRUE(until([&] { return !c.read(&got); }));
  EXPECT_EQ(got, "");
  EXPECT_EQ(echo.closed, 1);
  // Whoever still holds the connection holds something harmless.
  plugin::Buffer b = plugin::Buffer::copy_of({"x", 1});
  connection->send({&b, 1});
  connection->request_flush();
  connection->arm(1);
  connection->pause_read();
  connection->resume_read();
  connection->close(CloseMode::kAbort);
  EXPECT_TRUE(connection->charge(1 << 30));
  EXPECT_GT(connection->now_ns(), 0u);
  EXPECT_EQ(connection->queued_bytes(), 0u);
  EXPECT_EQ(connection->info().limits->send_mark, 256u << 10);
  net.reset();
  connection->send({&b, 1});
  EXPECT_EQ(echo.closed, 1);
}

TEST_F(FlowTest, ABadStatusAbortsWithItsText) {
  start();
  Client c;
  ASSERT_NE(connect(&c), nullptr);
  echo.on_data = [&](EchoSession*, plugin::ByteView) { return Status(Code::kInvalid, "frame 7 is wrong"); };
  ASSERT_GT(c.write("go"), 0);
  std::string got;
  ASSERT_TRUE(until([&] { return !c.read(&got); }));
  ASSERT_EQ(echo.reasons.size(), 1u);
  EXPECT_EQ(echo.reasons[0], "frame 7 is wrong");
}

TEST_F(FlowTest, HalfOpen) {
  start();
  Client c;
  ASSERT_NE(connect(&c), nullptr);
  echo.echoes = false;  // on_eof only counts
  EchoSession* s = echo.live.back();
  shutdown(c.fd, SHUT_WR);
  ASSERT_TRUE(until([&] { return echo.eof == 1; }));
  EXPECT_EQ(echo.closed, 0) << "our half stays open until the session closes it";
  s->send("still here");
  std::string got;
  ASSERT_TRUE(until([&] {
    c.read(&got);
    return got.find("still here") != std::string::npos;
  }));
  // Now the peer is gone altogether: the next bytes find out.
  linger reset{1, 0};
  setsockopt(c.fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
  c.close();
  ASSERT_TRUE(until([&] { return echo.closed == 1; }));
  EXPECT_EQ(echo.eof, 1);
}

TEST_F(FlowTest, AResetReachesAPausedSession) {
  start();
  echo.echoes = false;
  Client c;
  EchoSession* s = connect(&c);
  ASSERT_NE(s, nullptr);
  s->connection->pause_read();
  linger reset{1, 0};
  setsockopt(c.fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
  c.close();
  ASSERT_TRUE(until([&] { return echo.closed == 1; }));
}

TEST_F(FlowTest, TimersFireOnceAndMoveBothWays) {
  start();
  echo.echoes = false;
  Client c;
  EchoSession* s = connect(&c);
  ASSERT_NE(s, nullptr);
  uint64_t now = s->connection->now_ns();
  s->connection->arm(now + 5 * kMs);
  s->connection->arm(now + 30 * kMs);
  ASSERT_TRUE(until([&] { return echo.timers == 1; }));
  EXPECT_GE(s->connection->now_ns(), now + 30 * kMs);
  now = s->connection->now_ns();
  s->connection->arm(now + 3'600'000 * kMs);
  s->connection->arm(now + 5 * kMs);
  ASSERT_TRUE(until([&] { return echo.timers == 2; }, 1000));
  s->connection->arm(s->connection->now_ns() + 5 * kMs);
  s->connection->arm(0);
  bool later = false;
  loop.at(s->connection->now_ns() + 20 * kMs, [&] { later = true; });
  ASSERT_TRUE(until([&] { return later; }));
  EXPECT_EQ(echo.timers, 2);
}

TEST_F(TwoClients, ChargesAreCountedPerConnectionAndInAll) {
  NetOptions options;
  options.buffers.connection_budget = 1000;
  options.buffers.total_budget = 1500;
  options.buffers.fair_share = 400;
  ASSERT_NO_FATAL_FAILURE(greet_two(options));
  EXPECT_TRUE(one_->connection->charge(1000));
  EXPECT_FALSE(one_->connection->charge(1));
  EXPECT_TRUE(one_->connection->charge(-1));
  EXPECT_TRUE(two_->connection->charge(500));
  EXPECT_FALSE(two_->connection->charge(1)) << "its own budget would allow it, the total does not";
  EXPECT_EQ(charged_bytes(), 1501u);
  EXPECT_TRUE(two_->connection->charge(-101));
  EXPECT_FALSE(one_->connection->charge(200)) << "over the total again, and it holds most of it";
  EXPECT_TRUE(two_->connection->charge(0)) << "who holds less than a fair share is served on";
  EXPECT_FALSE(two_->connection->charge(101));
  one_->connection->close(CloseMode::kAbort);
  ASSERT_TRUE(until([&] { return charged_bytes() == 501; }));
  EXPECT_TRUE(two_->connection->charge(-1'000'000)) << "no more goes back than was counted";
  EXPECT_EQ(charged_bytes(), 0u);
}

TEST_F(FlowTest, WhatIsKeptTakesNoRoomFromAnswers) {
  NetOptions options;
  options.buffers.connection_budget = 24 << 20;
  start(options);
  Client a(listen());
  EchoSession* one = greet(&a);
  ASSERT_TRUE(one != nullptr);
  auto* room = static_cast<plugin::Room*>(one->connection->query(plugin::Room::kId));
  ASSERT_TRUE(room != nullptr);
  one->connection->charge(20 << 20);
  EXPECT_FALSE(room->has_room(1000)) << "the client has much to read";
  room->keep(20 << 20);
  EXPECT_TRUE(room->has_room(1 << 20));
  EXPECT_FALSE(room->has_room(20 << 20));
  room->keep(-(20 << 20));
  EXPECT_FALSE(room->has_room(1000));
}

TEST_F(TwoClients, ACrowdThatReadsNothingIsGivenLittle) {
  NetOptions options;
  options.buffers.unread_budget = 1 << 20;
  ASSERT_NO_FATAL_FAILURE(greet_two(options));
  auto has_room = [](EchoSession* s, uint64_t bytes) {
    return static_cast<plugin::Room*>(s->connection->query(plugin::Room::kId))->has_room(bytes);
  };
  two_->connection->charge(200 << 10);
  EXPECT_TRUE(has_room(two_, 1 << 20));
  one_->connection->charge(2 << 20);
  EXPECT_FALSE(has_room(one_, 1 << 20));
  EXPECT_FALSE(has_room(two_, 1 << 20)) << "it has something to read, and others have very much";
  EXPECT_TRUE(has_room(two_, 1000));
  two_->connection->charge(-(197 << 10));
  EXPECT_TRUE(has_room(two_, 1 << 20)) << "who reads is served on";
  two_->connection->charge(197 << 10);
  one_->connection->close(CloseMode::kAbort);
  EXPECT_TRUE(until([&] { return has_room(two_, 1 << 20); }));
}

TEST_F(TwoClients, WhereMuchIsQueuedEachHasLittleAtATime) {
  ASSERT_NO_FATAL_FAILURE(greet_two({}));
  const uint64_t mark = two_->connection->info().limits->send_mark;
  EXPECT_EQ(two_->connection->queued_bytes(), 0u);
  one_->send(std::string(10'000'000, 'x'));
  for (int i = 0; i < 20; ++i) loop.turn(false);  // the kernel cannot hold all of it
  echo.writable = 0;
  const uint64_t little = mark - two_->connection->queued_bytes();
  EXPECT_GT(little, 0u);
  EXPECT_LT(little, 10'000u);
  two_->send(std::string(little, 'y'));
  ASSERT_TRUE(until([&] { return echo.writable == 1; })) << "it may go on";
  for (int i = 0; i < 20; ++i) loop.turn(false);
  EXPECT_EQ(echo.writable, 1) << "once for each time that it had as much as it may";
  one_->connection->close(CloseMode::kAbort);
  EXPECT_TRUE(until([&] { return two_->connection->queued_bytes() == 0; }));
}

TEST_F(TwoClients, ASessionWhoseShareShrinksIsWoken) {
  ASSERT_NO_FATAL_FAILURE(greet_two({}));
  bool is_woken = false;
  echo.on_writable = [&](EchoSession* me) { is_woken = is_woken || me == two_; };
  two_->send(std::string(10'000, 'y'));
  one_->send(std::string(10'000'000, 'x'));
  ASSERT_GE(two_->connection->queued_bytes(), two_->connection->info().limits->send_mark);
  EXPECT_TRUE(until([&] { return is_woken; }));
  echo.on_writable = nullptr;
}

TEST_F(TwoClients, OfACrowdNobodyHasTwoAnswersRemembered) {
  NetOptions options;
  options.buffers.unread_budget = 1 << 20;
  ASSERT_NO_FATAL_FAILURE(greet_two(options));
  auto room = [](EchoSession* s) {
    return static_cast<plugin::Room*>(s->connection->query(plugin::Room::kId));
  };
  EXPECT_TRUE(room(one_)->remember(400 << 10));
  EXPECT_TRUE(room(one_)->remember(400 << 10)) << "there is room";
  EXPECT_FALSE(room(one_)->remember(400 << 10));
  EXPECT_TRUE(room(two_)->remember(400 << 10)) << "who has none may always";
  EXPECT_FALSE(room(two_)->remember(1));
  room(one_)->forget(400 << 10);
  EXPECT_TRUE(room(two_)->remember(1));
  one_->connection->close(CloseMode::kAbort);
  bool taken = false;
  EXPECT_TRUE(until([&] { return taken = taken || room(two_)->remember(600 << 10); }));
}

TEST_F(FlowTest, TwoSessionsThatWakeEachOtherDoNotHoldUpTheTurn) {
  start();
  echo.echoes = false;
  std::string bound = listen();
  Client a(bound), b(bound);
  EchoSession* one = greet(&a);
  EchoSession* two = greet(&b);
  ASSERT_TRUE(one != nullptr && two != nullptr);
  int flushes = 0;
  echo.on_flush = [&](EchoSession* me) {
    if (++flushes < 1000) (me == one ? two : one)->connection->request_flush();
  };
  one->connection->request_flush();
  loop.turn(false);
  EXPECT_LT(flushes, 100);
  ASSERT_TRUE(until([&] { return flushes == 1000; }));
}

TEST_F(FlowTest, DrainLetsSessionsEndAndThenTells) {
  start();
  std::string bound = listen();
  Client a(bound), b(bound), silent(bound);
  ASSERT_TRUE(greet(&a) != nullptr && greet(&b) != nullptr);
  ASSERT_TRUE(until([&] { return net->connections() == 3; }));
  bool drained = false;
  net->drain([&] { drained = true; });
  std::string got;
  bool a_ended = false, b_ended = false;
  ASSERT_TRUE(until([&] {
    a_ended = a_ended || !a.read(&got);
    b_ended = b_ended || !b.read(&got);
    if (a_ended) a.close();
    if (b_ended) b.close();
    return drained;
  }));
  EXPECT_EQ(net->connections(), 0u);
  Client late;
  std::vector<SocketAddress> to;
  ASSERT_TRUE(resolve(bound, false, &to).ok());
  int fd = socket(AF_INET, SOCK_STREAM, 0);
  EXPECT_NE(::connect(fd, to[0].raw(), to[0].size), 0) << "nobody listens any more";
  ::close(fd);
}

TEST_F(FlowTest, ManyConnectionsEchoConcurrently) {
  start();
  std::string bound = listen();
  std::vector<Client> clients(100);
  std::vector<std::string> got(clients.size());
  for (Client& c : clients) c.connect(bound);
  std::vector<int> sent(clients.size(), 0);
  ASSERT_TRUE(until([&] {
    bool all = true;
    for (size_t i = 0; i < clients.size(); ++i) {
      std::string message = "ECHO" + std::to_string(i) + std::string(2000, 'm');
      if (sent[i] < 20 && got[i].size() == static_cast<size_t>(sent[i]) * message.size() &&
          clients[i].write(message) == static_cast<ssize_t>(message.size()))
        ++sent[i];
      clients[i].read(&got[i]);
      all = all && got[i].size() == 20 * message.size();
    }
    return all;
  }));
  EXPECT_EQ(echo.served, 100);
}

}  // namespace
}  // namespace quorate::host::test
