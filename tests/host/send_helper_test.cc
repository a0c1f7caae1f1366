// Many connections that have something to send at once: a second thread takes part, and nobody notices.
#include <dirent.h>

#include <cstdlib>
#include <fstream>
#include <random>

#include "libs/io/net/send_helper.h"
#include "support/host/net_fixture.h"

namespace quorate::host::test {
namespace {

bool has_thread(const std::string& name) {
  DIR* tasks = opendir("/proc/self/task");
  bool found = false;
  while (const dirent* task = readdir(tasks)) {
    std::string line;
    std::getline(std::ifstream(std::string("/proc/self/task/") + task->d_name + "/comm"), line);
    found = found || line == name;
  }
  closedir(tasks);
  return found;
}

constexpr uint64_t kMost = 300'000;  // bytes at once

// A client that checks what it reads: byte n of its stream is n modulo 251.
struct Reader {
  Client client;
  EchoSession* session = nullptr;
  uint64_t sent = 0, got = 0;

  static std::string_view bytes(uint64_t from, uint64_t size) {
    static const std::string kAll = [] {
      std::string all(kMost + 251, '\0');
      for (size_t i = 0; i < all.size(); ++i) all[i] = static_cast<char>(i % 251);
      return all;
    }();
    return std::string_view(kAll).substr(from % 251, size);
  }
  void send(uint64_t size) {
    session->send(std::string(bytes(sent, size)));
    sent += size;
  }
  // False: a byte is wrong.
  bool read(uint64_t most) {
    static std::string into(kMost, '\0');
    const ssize_t n = ::recv(client.fd, into.data(), most, 0);
    if (n <= 0) return true;
    const std::string_view expected = bytes(got, static_cast<uint64_t>(n));
    got += expected.size();
    return std::string_view(into).substr(0, expected.size()) == expected;
  }
};

class SendHelperTest : public NetTest {
 protected:
  void connect(Reader* r, const std::string& address) {
    r->sent = r->got = 0;
    r->session = nullptr;
    r->client.close();
    r->client.connect(address);
    const int served = echo.served;
    bool wrote = false;
    ASSERT_TRUE(until([&] {
      if (!wrote) wrote = r->client.write("ECHO") == 4;
      return echo.served > served;
    }));
    r->session = echo.live.back();
  }
};

// In each of 200 rounds all of 40 connections send 1 to 300 bytes, or one time in four up to 300,000, which
// no socket takes at once and which take the helper longer than the loop takes for the rest; and in three
// more turns, at once after that, every fifth. Then every second client reads, every fifth of them only a
// little. In two rounds of three a client closes its socket, half of these while bytes for it are on their
// way; another takes its place.
TEST_F(SendHelperTest, EveryByteArrivesOnceAndInOrder) {
  const char* given = std::getenv("QUORATE_SEED");
  const uint64_t seed = given == nullptr ? 1 : std::strtoull(given, nullptr, 10);
  SCOPED_TRACE("QUORATE_SEED=" + std::to_string(seed));
  std::mt19937_64 random(seed);
  auto one_in = [&](uint64_t n) { return random() % n == 0; };
  start();
  echo.echoes = false;
  const std::string address = listen();
  std::vector<Reader> readers(40);
  for (Reader& r : readers) connect(&r, address);
  for (int round = 0; round < 200; ++round) {
    for (int turn = 0; turn < 4; ++turn) {
      for (Reader& r : readers) {
        if (turn == 0 || one_in(5)) r.send(1 + random() % (turn == 0 && one_in(4) ? kMost : 300));
      }
      loop.turn(false);
    }
    for (Reader& r : readers) {
      const bool reads = one_in(2);
      ASSERT_TRUE(!reads || r.read(one_in(5) ? 100 : kMost)) << "round " << round;
    }
    if (!one_in(3)) continue;
    Reader& gone = readers[random() % readers.size()];
    if (one_in(2)) gone.send(100'000);
    connect(&gone, address);
  }
  EXPECT_TRUE(has_thread("send"));
  for (Reader& r : readers) {
    bool is_right = true;
    ASSERT_TRUE(until([&] {
      is_right = is_right && r.read(kMost);
      return !is_right || r.got == r.sent;
    }));
    EXPECT_TRUE(is_right);
  }
  // A connection reports a backlog while much is queued for the others, and until the loop has learnt what
  // the helper sent.
  for (Reader& r : readers) ASSERT_TRUE(until([&] { return r.session->connection->queued_bytes() == 0; }));
}

TEST(SendHelper, AJobIsDoneOnceByEitherSide) {
  int sockets[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, sockets), 0);
  std::atomic<int> told = 0;
  char byte = 'x';
  std::string got(1 << 16, '\0');
  int by_loop = 0;
  constexpr int kRounds = 5000;
  {
    SendHelper helper([&] { ++told; });
    std::vector<SendHelper::Job> jobs(8);
    for (int round = 0; round < kRounds; ++round) {
      for (SendHelper::Job& job : jobs) {
        job.fd = sockets[0];
        job.pieces = {{&byte, 1}};
        ASSERT_TRUE(helper.give(&job));
      }
      for (size_t i = jobs.size(); i-- != 0;) {
        if (!helper.take_back(&jobs[i])) continue;
        jobs[i].run();
        ++by_loop;
      }
      for (SendHelper::Job& job : jobs) {
        const int before = told;
        if (helper.tell_when_done(job)) {
          while (told == before) std::this_thread::yield();
        }
        ASSERT_TRUE(job.is_done);
        ASSERT_EQ(job.sent, 1);
      }
      ASSERT_EQ(recv(sockets[1], got.data(), got.size(), 0), 8);
    }
  }
  EXPECT_GT(by_loop, 0);
  ::close(sockets[0]);
  ::close(sockets[1]);
}

}  // namespace
}  // namespace quorate::host::test
