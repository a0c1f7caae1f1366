// Dialling other members: names beside the loop, several addresses, what an error says about the other side,
// and the node's Dialer on top.
#include <condition_variable>
#include <mutex>

#include "base/limits.h"
#include "host/serve/peer_dialer.h"
#include "libs/io/net/resolver.h"
#include "support/host/net_fixture.h"
#include "support/plugin_host.h"

namespace quorate::host::test {
namespace {

using plugin::Code;
using plugin::Status;

// A resolver of the system's that takes its time.
struct SlowNames {
  std::mutex mutex;
  std::condition_variable changed;
  int waiting = 0, answered = 0;
  bool open = false;
};
SlowNames& slow() {
  static SlowNames names;
  return names;
}
Status look_up_slowly(const std::string& address, bool, std::vector<SocketAddress>* out) {
  SlowNames& s = slow();
  std::unique_lock lock(s.mutex);
  ++s.waiting;
  s.changed.notify_all();
  s.changed.wait(lock, [&] { return s.open; });
  ++s.answered;
  s.changed.notify_all();
  if (address.rfind("unknown", 0) == 0) return Status(Code::kNotFound, address + ": nobody knows it");
  return resolve("127.0.0.1:1", false, out);
}

class DialTest : public NetTest {
 protected:
  ~DialTest() override { open_names(); }
  static void open_names() {
    std::lock_guard lock(slow().mutex);
    slow().open = true;
    slow().changed.notify_all();
  }
  static void close_names() {
    std::lock_guard lock(slow().mutex);
    slow().open = false;
    slow().waiting = slow().answered = 0;
  }
  static bool someone_waits(int count) {
    std::lock_guard lock(slow().mutex);
    return slow().waiting >= count;
  }
  // Where members may connect; what is logged of them is in log_.
  std::string listen_for_members() {
    NetOptions options;
    options.log = log_.get();
    start(options);
    ListenOptions members;
    members.role = plugin::ListenerRole::kPeer;
    return listen(members);
  }
  // Binds a port without listening on it: connections to it are refused.
  std::string refusing_port() {
    refusing_ = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_in in{};
    in.sin_family = AF_INET;
    in.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof in;
    EXPECT_EQ(bind(refusing_, reinterpret_cast<sockaddr*>(&in), size), 0);
    EXPECT_EQ(getsockname(refusing_, reinterpret_cast<sockaddr*>(&in), &size), 0);
    return std::to_string(ntohs(in.sin_port));
  }
  void TearDown() override {
    if (refusing_ >= 0) ::close(refusing_);
  }
  plugin::Ref<quorate::test::LogLines> log_ = plugin::make<quorate::test::LogLines>();
  int refusing_ = -1;
};

TEST_F(DialTest, ASlowNameKeepsNobodyWaiting) {
  close_names();
  Resolver resolver(&loop, look_up_slowly);
  std::vector<std::string> answers;
  auto note = [&](const Status& s, const std::vector<SocketAddress>& found) {
    answers.push_back(s.ok() ? found[0].text() : std::string(s.text()));
  };
  resolver.resolve("member:1", note);
  resolver.resolve("member:1", note);  // shares the answer
  resolver.resolve("unknown:1", note);
  ASSERT_TRUE(until([&] { return someone_waits(2); }));
  for (int i = 0; i < 10; ++i) loop.turn(false);
  EXPECT_TRUE(answers.empty());
  open_names();
  ASSERT_TRUE(until([&] { return answers.size() == 3; }));
  std::sort(answers.begin(), answers.end());
  EXPECT_EQ(answers, (std::vector<std::string>{"127.0.0.1:1", "127.0.0.1:1", "unknown:1: nobody knows it"}));
  EXPECT_EQ(slow().waiting, 2);
}

TEST_F(DialTest, NamesThatNeverAnswerAreBounded) {
  close_names();
  std::string last;
  {
    Resolver resolver(&loop, look_up_slowly);
    for (size_t i = 0; i < Resolver::kMost; ++i)
      resolver.resolve("member" + std::to_string(i) + ":1",
                       [](const Status&, const auto&) { ADD_FAILURE() << "an answer to nobody"; });
    resolver.resolve("one:1", [&](const Status& s, const auto&) { last = s.text(); });
    EXPECT_EQ(last, "");  // never inside the call
    ASSERT_TRUE(until([&] { return !last.empty(); }));
    EXPECT_EQ(last, "one:1: too many name look-ups are in progress");
    ASSERT_TRUE(until([&] { return someone_waits(static_cast<int>(Resolver::kMost)); }));
  }  // does not wait for them
  open_names();
  ASSERT_TRUE(until([&] {
    std::lock_guard lock(slow().mutex);
    return slow().answered == static_cast<int>(Resolver::kMost);
  }));
  for (int i = 0; i < 10; ++i) loop.turn(false);
}

TEST(Address, OnlyIpAddressesAndPathsNeedNoLookup) {
  for (const char* name : {"db1:2380", "cafe:1", "abc.de:1", "1.2.3:1", "12:1", "[fe80::1%lo]:1", "[db1]:1"})
    EXPECT_TRUE(needs_lookup(name)) << name;
  for (const char* literal : {"10.0.0.1:2380", "[::1]:2380", "[::ffff:1.2.3.4]:1", ":2380", "unix:db1:1"})
    EXPECT_FALSE(needs_lookup(literal)) << literal;
}

TEST_F(DialTest, ASlowLookupOfAHexNameDelaysNoOtherMember) {
  close_names();
  NetOptions options;
  options.lookup = [](const std::string& address, bool to_listen, std::vector<SocketAddress>* out) {
    if (address.starts_with("db3:")) return look_up_slowly(address, to_listen, out);
    return resolve("127.0.0.1" + address.substr(3), to_listen, out);
  };
  start(options);
  const std::string bound = listen();
  std::vector<std::string> connected;
  int failed = 0;
  for (const char* name : {"db3", "db1", "db2"}) {
    DialOptions dial;
    dial.address = std::string(name).append(bound, bound.rfind(':'));
    dial.transport = transport.get();
    net->dial(
        dial,
        [&, name](const Status& s, plugin::ClientSession*) {
          if (s.ok()) connected.emplace_back(name);
          failed += s.ok() ? 0 : 1;
        },
        [](const Status&) {});
  }
  EXPECT_TRUE(until([&] { return connected.size() == 2 && someone_waits(1); }));
  EXPECT_EQ(failed, 0);
  open_names();
  EXPECT_TRUE(until([&] { return failed == 1; }));
  net.reset();
}

// A process that died is told from a network that was cut.
TEST_F(DialTest, ARefusalIsNotSilence) {
  start();
  const std::string port = refusing_port();
  const struct {
    std::string address;
    Code code;
  } kCases[] = {{"127.0.0.1:" + port, Code::kNotFound},
                {"localhost:" + port, Code::kNotFound},  // where ::1 is of no use, too
                {"unix:/nonexistent/socket", Code::kNotFound},
                {"no-such-host.invalid:1", Code::kRetryable}};
  for (const auto& c : kCases) {
    DialOptions options;
    options.transport = transport.get();
    options.address = c.address;
    options.limits.handshake_timeout_ns = 20'000 * kMs;
    Status got;
    net->dial(
        options, [&](const Status& s, plugin::ClientSession*) { got = s; }, nullptr);
    ASSERT_TRUE(until([&] { return !got.ok(); }, 30'000)) << c.address;
    EXPECT_EQ(got.code(), c.code) << got.text();
  }
}

// ---- The node's Dialer

struct Outcome {
  Status status;
  plugin::ClientSession* session = nullptr;
  bool closed = false;
};

TEST_F(DialTest, PeersAreReachedByTheirUrls) {
  start();
  const std::string bound = listen();
  const std::string path = "unix:/tmp/quorate-dial-test-" + std::to_string(getpid());
  ListenOptions on_path;
  on_path.address = path;
  listen(on_path);
  PeerDialer dialer(&loop, transport.get(), peer_limits(5'000 * kMs, 1'000 * kMs));
  const auto dial = [&](const std::string& url, Outcome* outcome) {
    dialer.dial(
        url, plugin::Lane::kControl, nullptr,
        [=](const Status& s, plugin::ClientSession* session) {
          *outcome = {s, session, false};
        },
        [=](const Status&) { outcome->closed = true; });
    EXPECT_EQ(outcome->session, nullptr);
    return until([&] { return !outcome->status.ok() || outcome->session != nullptr; });
  };
  Outcome early;
  ASSERT_TRUE(dial("http://" + bound, &early));  // before there is a Net
  EXPECT_EQ(early.status.code(), Code::kRetryable);
  dialer.use(net.get());
  for (const std::string& url :
       {"http://" + bound, "http://localhost" + bound.substr(bound.rfind(':')), "unix://" + path.substr(5)}) {
    Outcome outcome;
    ASSERT_TRUE(dial(url, &outcome)) << url;
    ASSERT_TRUE(outcome.status.ok()) << outcome.status.text();
    auto* session = static_cast<EchoSession*>(outcome.session);
    EXPECT_EQ(session->connection->info().role, plugin::ListenerRole::kPeer);
    EXPECT_EQ(session->connection->info().limits->keepalive_interval_ns, 1'000 * kMs);
    session->connection->close(plugin::CloseMode::kGraceful);
    ASSERT_TRUE(until([&] { return outcome.closed; }));
  }
  for (const char* url : {"https://127.0.0.1:1", "127.0.0.1:1", "http://127.0.0.1"}) {
    Outcome outcome;
    ASSERT_TRUE(dial(url, &outcome)) << url;
    EXPECT_FALSE(outcome.status.ok()) << url;
  }
}

// Peers carry what the largest request needs, and wait for each other however full the clients have made the
// host.
TEST_F(DialTest, PeersHaveRoomOfTheirOwn) {
  constexpr uint64_t kRequest = kRequestCeilingBytes;
  const PeerLimits limits = peer_limits(5'000 * kMs, 1'000 * kMs);
  EXPECT_GT(limits.transport.max_receive_message, kRequest);
  EXPECT_GT(limits.budget, 2 * kRequest);
  EXPECT_EQ(limits.transport.keepalive_interval_ns + limits.transport.keepalive_timeout_ns, 5'000 * kMs);
  NetOptions options;
  options.buffers.total_budget = 1000;
  options.buffers.fair_share = 10;
  start(options);
  ListenOptions client, peer;
  peer.role = plugin::ListenerRole::kPeer;
  peer.budget = 600;
  Client one(listen(client)), two(listen(peer));
  for (Client* c : {&one, &two}) {
    ASSERT_TRUE(until([&] { return c->write("ECHO") == 4; }));
    ASSERT_TRUE(until([&] { return echo.live.size() == (c == &one ? 1u : 2u); }));
  }
  EXPECT_FALSE(echo.live[0]->connection->charge(1001));
  EXPECT_TRUE(echo.live[1]->connection->charge(600));
  EXPECT_FALSE(echo.live[1]->connection->charge(1));
  EXPECT_EQ(charged_bytes(), 1602u);
}

// A member that nobody can dial gives others a connection, on which they call as if they had dialled.
TEST_F(DialTest, OfferedConnectionsAreCalledOn) {
  start();
  ListenOptions members;
  members.role = plugin::ListenerRole::kPeer;
  const std::string url = "http://" + listen(members);
  PeerDialer dialer(&loop, transport.get(), peer_limits(5'000 * kMs, 1'000 * kMs));
  dialer.use(net.get());
  constexpr uint64_t kSelf = 0xfedcba9876543210;
  std::vector<std::string> over;
  const auto note = [&](const Status& s) { over.push_back(s.ok() ? "called" : std::string(s.text())); };
  dialer.offer(url, kSelf, note);
  EXPECT_FALSE(dialer.is_offered(kSelf));
  ASSERT_TRUE(until([&] { return dialer.is_offered(kSelf); }));
  EXPECT_FALSE(dialer.is_offered(1));
  // A newer one replaces it.
  dialer.offer(url, kSelf, note);
  ASSERT_TRUE(until([&] { return over.size() == 1; }));
  EXPECT_NE(over[0], "called");
  ASSERT_TRUE(dialer.is_offered(kSelf));
  Outcome outcome;
  dialer.take(
      kSelf, url, plugin::Lane::kAppend, nullptr,
      [&](const Status& s, plugin::ClientSession* session) {
        outcome = {s, session, false};
      },
      [&](const Status&) { outcome.closed = true; });
  EXPECT_EQ(outcome.session, nullptr);
  ASSERT_TRUE(until([&] { return outcome.session != nullptr; }));
  EXPECT_FALSE(dialer.is_offered(kSelf));
  auto* session = static_cast<EchoSession*>(outcome.session);
  echo.on_data = [&](EchoSession* s, plugin::ByteView bytes) {
    if (s != session) s->send(std::string(bytes.chars(), bytes.size));
    return Status();
  };
  session->send("ECHO");
  ASSERT_TRUE(until([&] { return session->received == 4; }));
  EXPECT_EQ(over.back(), "called");
  session->connection->close(plugin::CloseMode::kGraceful);
  ASSERT_TRUE(until([&] { return outcome.closed; }));
  // Nobody listens there; and one that is gone cannot be taken.
  over.clear();
  dialer.offer("http://127.0.0.1:" + refusing_port(), kSelf, note);
  ASSERT_TRUE(until([&] { return over.size() == 1; }));
  dialer.take(
      kSelf, url, plugin::Lane::kAppend, nullptr,
      [&](const Status& s, plugin::ClientSession*) { over.emplace_back(s.text()); }, note);
  ASSERT_TRUE(until([&] { return over.size() == 2; }));
  EXPECT_EQ(over[1], "the offered connection was closed");
}

TEST_F(DialTest, AnOfferThatEndsInTheSameIterationIsNotTaken) {
  start();
  ListenOptions members;
  members.role = plugin::ListenerRole::kPeer;
  const std::string bound = listen(members);
  std::optional<Client> member(bound);
  const std::string offer = "quorcall" + std::string(7, '\0') + '\7';
  bool written = false;
  ASSERT_TRUE(until([&] { return written = written || member->write(offer) == 16; }));
  ASSERT_TRUE(until([&] { return net->is_offered(7); }));
  member.reset();  // the loop reads this end before it runs posted tasks
  PeerDialer dialer(&loop, transport.get(), peer_limits(5'000 * kMs, 1'000 * kMs));
  dialer.use(net.get());
  std::optional<std::string> outcome;
  dialer.take(
      7, "http://" + bound, plugin::Lane::kAppend, nullptr,
      [&](const Status& s, plugin::ClientSession*) { outcome = s.text(); }, [](const Status&) {});
  ASSERT_TRUE(until([&] { return outcome.has_value(); }));
  EXPECT_EQ(outcome, "the offered connection was closed");
}

TEST_F(DialTest, OffersAreBounded) {
  start();
  ListenOptions members;
  members.role = plugin::ListenerRole::kPeer;
  const std::string bound = listen(members);
  std::vector<Client> clients;
  for (char i = 0; i < 100; ++i) {
    clients.emplace_back(bound);
    const std::string offer = "quorcall" + std::string(7, '\0') + i;
    bool written = false;
    ASSERT_TRUE(until([&] { return written = written || clients.back().write(offer) == 16; }));
  }
  const auto open = [&] { return net->connections(); };
  ASSERT_TRUE(until([&] { return open() == 64 && net->is_offered(0); }));
  std::string nothing;
  EXPECT_TRUE(clients[0].read(&nothing));
  ASSERT_TRUE(until([&] { return !clients[99].read(&nothing); }));
  clients[0].write("more");
  ASSERT_TRUE(until([&] { return open() == 63; }));
  EXPECT_FALSE(net->is_offered(0));
}

// Members whose [peer] transports do not match: both sides say so, and what to do, and do not go on saying
// it.
TEST_F(DialTest, TransportsThatDoNotMatchAreNamedOnBothSides) {
  const std::string bound = listen_for_members();
  Echo other;
  other.preface = "PRI * HTTP/2.0\r\n\r\n";
  auto grpc = plugin::make<EchoTransport>(&other);
  PeerDialer dialer(&loop, grpc.get(), peer_limits(5'000 * kMs, 1'000 * kMs), "transport-grpc");
  dialer.use(net.get());
  std::string why;
  for (int i = 0; i < 20; ++i) {
    bool closed = false;
    dialer.dial(
        "http://" + bound, plugin::Lane::kControl, nullptr, [](const Status&, plugin::ClientSession*) {},
        [&](const Status& s) {
          why = s.text();
          closed = true;
        });
    ASSERT_TRUE(until([&] { return closed; }));
  }
  EXPECT_NE(why.find("does not accept transport-grpc on its peer listener"), std::string::npos) << why;
  const std::vector<std::string> lines = log_->lines();
  ASSERT_FALSE(lines.empty());
  EXPECT_LE(lines.size(), 3u);
  EXPECT_NE(lines[0].find("add transport-grpc as a [[transport]]"), std::string::npos) << lines[0];
  // On a connection that the other side has offered it is the same.
  dialer.offer("http://" + bound, 7, [](const Status&) {});
  ASSERT_TRUE(until([&] { return dialer.is_offered(7); }));
  why.clear();
  bool closed = false;
  dialer.take(
      7, "http://" + bound, plugin::Lane::kControl, nullptr, [](const Status&, plugin::ClientSession*) {},
      [&](const Status& s) {
        why = s.text();
        closed = true;
      });
  ASSERT_TRUE(until([&] { return closed; }));
  EXPECT_NE(why.find("does not accept transport-grpc on its peer listener"), std::string::npos) << why;
}

// It tries again and again, and says so as often as it finds right.
TEST_F(DialTest, WhoDialsAloneSaysWhatWentWrong) {
  const std::string bound = listen_for_members();
  PeerDialer dialer(&loop, transport.get(), peer_limits(5'000 * kMs, 1'000 * kMs));
  dialer.use(net.get());
  EchoSession* session = nullptr;
  std::string why;
  dialer.dial(
      "http://" + bound, plugin::Lane::kControl, nullptr,
      [&](const Status&, plugin::ClientSession* s) { session = static_cast<EchoSession*>(s); },
      [&](const Status& s) { why = s.text(); });
  ASSERT_TRUE(until([&] { return session != nullptr; }));
  echo.on_data = [&](EchoSession* s, plugin::ByteView bytes) {
    if (s == session) return Status(plugin::Code::kInvalid, "nonsense");
    s->send(std::string(bytes.chars(), bytes.size));
    return Status();
  };
  session->send("ECHO");
  ASSERT_TRUE(until([&] { return !why.empty(); }));
  EXPECT_EQ(why, "nonsense");
  EXPECT_TRUE(log_->lines().empty()) << log_->lines()[0];
}

// What a stop needs: clients are sent away while members can still come.
TEST_F(DialTest, ListenersOfOneRoleCanStop) {
  start();
  ListenOptions client, peer;
  peer.role = plugin::ListenerRole::kPeer;
  const std::string clients = listen(client), peers = listen(peer);
  net->stop_listening(plugin::ListenerRole::kClient);
  Client member(peers);
  ASSERT_TRUE(until([&] { return member.write("ECHO") == 4; }));
  ASSERT_TRUE(until([&] { return echo.live.size() == 1; }));
  DialOptions options;
  options.transport = transport.get();
  options.address = clients;
  Status got;
  net->dial(
      options, [&](const Status& s, plugin::ClientSession*) { got = s; }, nullptr);
  ASSERT_TRUE(until([&] { return !got.ok(); }));
  EXPECT_EQ(got.code(), Code::kNotFound);
}

}  // namespace
}  // namespace quorate::host::test
