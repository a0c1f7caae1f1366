// Members that talk over a transport plugin and a network that misbehaves, on virtual time.
#include "peer/peers.h"

#include <gtest/gtest.h>

#include "peer/methods.h"
#include "support/manual_executor.h"
#include "support/plugin_host.h"
#include "support/raft_messages.h"
#include "support/virtual_net.h"

namespace quorate::peer {
namespace {

using namespace test;
using api::GrpcCode;
using api::RpcError;

constexpr uint64_t kSecond = 1'000'000'000;
constexpr uint64_t kMillisecond = 1'000'000;

std::string url_of(uint64_t id) { return "http://machine" + std::to_string(id) + ":2380"; }
std::string machine_of(uint64_t id) { return "machine" + std::to_string(id); }
plugin::Buffer buffer(std::string_view s) { return plugin::Buffer::copy_of({s.data(), s.size()}); }

class Deaf final : public plugin::Counted<plugin::StreamReader> {
 public:
  explicit Deaf(plugin::ServerWriter* writer) : writer_(plugin::Ref<plugin::ServerWriter>::share(writer)) {}
  void on_headers(plugin::View<plugin::Header>) noexcept override {}
  void on_message(plugin::Buffer) noexcept override {}
  void on_half_close() noexcept override {}
  void on_writable() noexcept override {}
  void on_end(const plugin::End&) noexcept override { writer_.reset(); }

 private:
  plugin::Ref<plugin::ServerWriter> writer_;
};

class PeersTest : public ::testing::Test {
 protected:
  struct Member final : plugin::CallHandler {
    void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
                 plugin::StreamReader** out) noexcept override {
      const bool frames = std::string_view(info.method.chars(), info.method.size) == kMessagesMethod;
      if (frames && deaf_streams > 0) {
        --deaf_streams;
        *out = new Deaf(writer);
        return;
      }
      peers->on_call(info, writer, out);
    }
    int deaf_streams = 0;  // so many of the next streams of frames get no credit
    std::unique_ptr<VirtualDialer> dialer;
    std::unique_ptr<Peers> peers;
    std::vector<std::pair<uint64_t, raft::Message>> received;
    std::vector<uint64_t> gone, unreachable, removed, welcomed;
    Promised promises{Term(3), Index(30)};
    std::vector<std::string> urls;  // that it tells
    bool is_copy = false;
    std::function<bool(Request, Answer)> on_request;
  };

  PeersTest() {
    const plugin::Descriptor& d = load_plugin(plugin_path(QUORATE_BINARY_DIR, "transport-grpc"));
    plugin::Object* object = nullptr;
    host = plugin::make<PluginHost>(nullptr, log.get(), &executor.clock(), random.get());
    EXPECT_TRUE(d.create(host.get(), {}, &object).ok());
    transport = plugin::Ref<plugin::Transport>::adopt(
        static_cast<plugin::Transport*>(object->query(plugin::Transport::kId)));
    limits.handshake_timeout_ns = 2 * kSecond;
    limits.keepalive_interval_ns = 2 * kSecond;
    limits.keepalive_timeout_ns = 2 * kSecond;
    limits.keepalive_min_time_ns = 0;
    limits.max_receive_message = 32u << 20;
  }
  ~PeersTest() override {
    for (auto& [id, m] : members) stop(id);
    executor.run_until_idle();
  }

  Member& start(uint64_t id, uint64_t cluster = 0xc, uint64_t copy_of = 0) {
    const bool is_copy = members[id] && members[id]->is_copy;
    const uint64_t self = copy_of != 0 ? copy_of : id;
    Member& m = *(members[id] = std::make_unique<Member>());
    m.dialer = std::make_unique<VirtualDialer>(
        &net, VirtualNet::Caller{machine_of(id), &executor, transport.get(), limits});
    Peers::Hooks hooks;
    hooks.on_message = [&m](MemberId from, raft::Message message) {
      m.received.emplace_back(from.value, std::move(message));
    };
    hooks.on_request = [&m](Request r, Answer a) {
      return m.on_request && m.on_request(std::move(r), std::move(a));
    };
    hooks.own_promises = [&m] { return m.promises; };
    m.is_copy = is_copy;
    hooks.on_copy = [&m](bool value) { m.is_copy = value; };
    hooks.own_urls = [&m] { return m.urls; };
    hooks.remembered = [](MemberId from) { return Promised{Term(from.value), Index(7)}; };
    hooks.on_welcome = [&m](MemberId from, const Welcome& w) {
      m.welcomed.push_back(from.value);
      EXPECT_EQ(w.known_index, Index(7));
    };
    hooks.on_gone = [&m](MemberId from) { m.gone.push_back(from.value); };
    hooks.on_unreachable = [&m](MemberId from) { m.unreachable.push_back(from.value); };
    hooks.on_removed = [&m](MemberId from, bool) { m.removed.push_back(from.value); };
    const Runtime runtime{&executor, nullptr, random.get(), log.get()};
    m.peers = std::make_unique<Peers>(
        runtime, *m.dialer,
        Self{ClusterId(cluster), MemberId(self), "node" + std::to_string(self), "3.7.1", {}, is_copy},
        std::move(hooks));
    net.listen(url_of(id),
               {machine_of(id), &executor, &m, {transport.get()}, plugin::ListenerRole::kPeer, limits});
    return m;
  }
  // As a process that dies.
  void stop(uint64_t id) {
    Member& m = *members[id];
    if (!m.peers) return;
    m.peers->stop({GrpcCode::kUnavailable, "stopped"});
    net.kill(machine_of(id));
    executor.run_until_idle();
    m.peers.reset();
  }
  void meet(uint64_t a, uint64_t b) {
    members[a]->peers->set(MemberId(b), {url_of(b)});
    members[b]->peers->set(MemberId(a), {url_of(a)});
  }
  // Two that have met.
  void pair() {
    start(1), start(2);
    meet(1, 2);
    executor.advance(100 * kMillisecond);
    ASSERT_NE(members[1]->peers->connected_since_ns(MemberId(2)), 0u) << lines();
    ASSERT_NE(members[2]->peers->connected_since_ns(MemberId(1)), 0u);
  }
  void send(uint64_t from, uint64_t to, raft::Message m) {
    members[from]->peers->send({MemberId(to), std::move(m)});
    members[from]->peers->flush();
  }
  std::string lines() {
    std::string all;
    for (const std::string& line : log->lines()) all += line + "\n";
    return all;
  }
  // Sends a heartbeat until one arrives; how long that took, or `patience`.
  uint64_t until_heard(uint64_t from, uint64_t to, uint64_t patience) {
    const uint64_t began = executor.now();
    Member& m = *members[to];
    m.received.clear();
    while (m.received.empty() && executor.now() - began < patience) {
      send(from, to, raft::Heartbeat{Term(1), Index(2), 3});
      executor.advance(10 * kMillisecond);
    }
    return executor.now() - began;
  }

  plugin::TransportLimits limits;
  plugin::Ref<LogLines> log = plugin::make<LogLines>();
  plugin::Ref<SeededRandom> random = plugin::make<SeededRandom>(1);
  ManualExecutor executor;
  plugin::Ref<PluginHost> host;
  plugin::Ref<plugin::Transport> transport;
  VirtualNet net{1};
  std::map<uint64_t, std::unique_ptr<Member>> members;
};

// Machine 9 has a copy of member 1.
class Twins : public PeersTest {
 protected:
  void boot(uint64_t machine) {
    const uint64_t other = machine == 2 ? 1 : 2;
    if (members.contains(machine)) stop(machine);
    start(machine, 0xc, machine == 9 ? 1 : 0).peers->set(MemberId(other), {url_of(other)});
  }
  // The machines whose messages have reached member 2 during that time.
  std::set<uint64_t> heard_in(uint64_t seconds) {
    members[2]->received.clear();
    for (uint64_t i = 0; i < 10 * seconds; ++i) {
      for (const auto& [id, m] : members)
        if (id != 2 && m->peers) send(id, 2, raft::Heartbeat{Term(id), Index(2), 3});
      executor.advance(100 * kMillisecond);
    }
    std::set<uint64_t> machines;
    for (const auto& [from, m] : members[2]->received)
      machines.insert(std::get<raft::Heartbeat>(m).term.value);
    return machines;
  }
  const std::set<uint64_t> original{1}, copy{9}, nobody{};
};

TEST_F(Twins, ACopyStaysOutThroughRestartsUntilItsAddressIsRegistered) {
  pair();
  boot(9);
  EXPECT_EQ(heard_in(6), original);
  EXPECT_EQ(members[2]->peers->twins().copies().size(), 1u);
  stop(1);
  EXPECT_EQ(heard_in(20), nobody);
  boot(9), boot(2);
  EXPECT_EQ(heard_in(20), nobody);
  boot(1);
  EXPECT_EQ(heard_in(1), original);
  members[2]->peers->set(MemberId(1), {url_of(9)});
  heard_in(4);
  EXPECT_EQ(heard_in(2), copy);
  EXPECT_FALSE(members[9]->is_copy);
  EXPECT_EQ(until_heard(2, 1, kSecond), kSecond);
  EXPECT_FALSE(members[9]->received.empty());
}

TEST_F(Twins, TheProcessAtThePeerUrlDisplacesACopyThatCameFirst) {
  boot(2), boot(9);
  EXPECT_EQ(heard_in(10), copy);
  boot(1);
  heard_in(2);
  EXPECT_EQ(heard_in(8), original);
  EXPECT_LT(until_heard(2, 1, kSecond), kSecond);
  EXPECT_TRUE(members[9]->is_copy && !members[1]->is_copy);
  stop(9);
  heard_in(11);
  EXPECT_TRUE(members[2]->peers->twins().copies().empty());
}

TEST_F(Twins, AMemberThatMovesIsNoCopyHoweverLongItsDeadConnectionLasts) {
  limits.keepalive_timeout_ns = 30 * kSecond;
  pair();
  EXPECT_EQ(heard_in(1), original);
  net.block(machine_of(1), machine_of(2));
  net.block(machine_of(2), machine_of(1));
  boot(9);
  EXPECT_EQ(heard_in(20), nobody);
  EXPECT_EQ(heard_in(20), copy);
  EXPECT_EQ(lines().find("is a copy"), std::string::npos);
}

// The messages of machine 1 stand for a dead process's, which a slow tunnel still delivers.
TEST_F(Twins, AMemberThatNobodyCanDialIsNoCopyOfItsLastProcess) {
  boot(1);
  start(2).peers->set(MemberId(1), {url_of(5)});
  EXPECT_EQ(heard_in(2), original);
  boot(9);
  EXPECT_EQ(heard_in(10), original);
  stop(1);
  heard_in(2);
  EXPECT_EQ(heard_in(2), copy);
  EXPECT_FALSE(members[9]->is_copy);
}

TEST_F(Twins, AConnectionFromBeforeTheRefusalProvesNoCopy) {
  limits.keepalive_timeout_ns = 30 * kSecond;
  pair();
  start(8, 0xc, 1).peers->set(MemberId(2), {url_of(2)});
  EXPECT_EQ(heard_in(5), original);
  EXPECT_TRUE(members[8]->is_copy);
  net.block(machine_of(1), machine_of(2));
  net.block(machine_of(2), machine_of(1));
  boot(9);
  EXPECT_EQ(heard_in(80), copy) << lines();
  EXPECT_FALSE(members[9]->is_copy);
}

// It may lead, and be new to who was away.
TEST_F(PeersTest, AStrangerIsAnsweredAsLongAsItCalls) {
  start(1), start(2);
  members[1]->urls = {url_of(1)};
  members[1]->peers->set(MemberId(2), {url_of(2)});
  executor.advance(100 * kMillisecond);
  EXPECT_LT(until_heard(2, 1, kSecond), kSecond) << lines();
  stop(1);
  executor.advance(3 * kSecond);
  start(1);
  executor.advance(3 * kSecond);
  EXPECT_EQ(members[2]->peers->connected_since_ns(MemberId(1)), 0u);
}

TEST_F(PeersTest, EveryMessageArrivesOnceAndInOrderOfItsLane) {
  pair();
  EXPECT_EQ(members[1]->welcomed, std::vector<uint64_t>{2});
  RandomMessages random_messages(test::seed());
  std::vector<raft::Message> appends, others;
  for (int turn = 0; turn < 200; ++turn) {
    for (uint64_t i = random_messages.pick(6); i > 0; --i) {
      raft::Message m = random_messages.valid();
      (std::holds_alternative<raft::AppendEntries>(m) ? appends : others).push_back(m);
      members[1]->peers->send({MemberId(2), std::move(m)});
    }
    members[1]->peers->flush();
    executor.run_until_idle();
  }
  executor.advance(kSecond);
  size_t a = 0, o = 0;
  for (const auto& [from, m] : members[2]->received) {
    EXPECT_EQ(from, 1u);
    const bool append = std::holds_alternative<raft::AppendEntries>(m);
    ASSERT_TRUE(equal(m, append ? appends.at(a++) : others.at(o++)));
  }
  EXPECT_EQ(a, appends.size());
  EXPECT_EQ(o, others.size());
}

TEST_F(PeersTest, LargeAppendsCrossInSeveralFrames) {
  pair();
  const std::string big(1 << 20, 'v');
  for (uint64_t i = 1; i <= 8; ++i) {
    raft::AppendEntries m{Term(1), Index(i), Term(1), Index(1), {}};
    m.entries.push_back({Term(1), Index(i + 1), raft::EntryType::kNormal, buffer(big)});
    members[1]->peers->send({MemberId(2), std::move(m)});
  }
  members[1]->peers->flush();
  executor.advance(kSecond);
  ASSERT_EQ(members[2]->received.size(), 8u);
  for (const auto& [from, m] : members[2]->received) {
    EXPECT_EQ(std::get<raft::AppendEntries>(m).entries.at(0).data.size(), big.size());
  }
}

TEST_F(PeersTest, AResetConnectionIsMadeAgainAtOnce) {
  pair();
  executor.advance(2 * kSecond);
  net.reset(machine_of(1), machine_of(2));
  executor.advance(5 * kMillisecond);
  EXPECT_LE(until_heard(1, 2, 5 * kSecond), 50 * kMillisecond) << lines();
  EXPECT_FALSE(members[1]->unreachable.empty());
  EXPECT_TRUE(members[1]->gone.empty()) << "somebody listens there";
}

TEST_F(PeersTest, AProcessThatDiedIsGoneAndAPartitionIsNot) {
  pair();
  start(3);
  meet(1, 3);
  executor.advance(2 * kSecond);
  stop(2);
  net.block(machine_of(1), machine_of(3));
  net.block(machine_of(3), machine_of(1));
  executor.advance(20 * kMillisecond);
  ASSERT_FALSE(members[1]->gone.empty());
  executor.advance(10 * kSecond);
  for (uint64_t id : members[1]->gone) EXPECT_EQ(id, 2u);
  EXPECT_EQ(members[1]->peers->connected_since_ns(MemberId(3)), 0u) << "keep-alive sees the silence";

  net.unblock_all();
  EXPECT_LE(until_heard(1, 3, 10 * kSecond), 2 * kSecond + 500 * kMillisecond) << lines();
  start(2);
  members[2]->peers->set(MemberId(1), {url_of(1)});
  EXPECT_LE(until_heard(1, 2, 10 * kSecond), 2 * kSecond) << lines();
}

// Whoever calls is there. It may be made the leader at once, and needs answers then.
TEST_F(PeersTest, AMemberThatComesBackIsDialledWhenItCalls) {
  pair();
  for (uint64_t away_ms : {10'000, 10'300, 10'600, 10'900}) {
    stop(2);
    executor.advance(away_ms * kMillisecond);  // the pause between two tries has grown
    start(2);
    members[2]->peers->set(MemberId(1), {url_of(1)});
    EXPECT_LE(until_heard(1, 2, 5 * kSecond), 30 * kMillisecond) << lines();
  }
}

TEST_F(PeersTest, TheHelloOfARestartedMemberDoesNotInterruptASlowHandshake) {
  net.min_delay_ns = net.max_delay_ns = 100 * kMillisecond;
  start(1), start(2);
  meet(1, 2);
  const uint64_t first_ns = until_heard(1, 2, 5 * kSecond);
  ASSERT_LT(first_ns, 2 * kSecond) << lines();
  members[1]->peers->set(MemberId(2), {});
  stop(2);
  executor.advance(2 * kSecond);
  start(2);
  meet(1, 2);
  EXPECT_LE(until_heard(1, 2, 5 * kSecond), first_ns + 50 * kMillisecond) << lines();
}

TEST_F(PeersTest, WrongClusterIsRefusedByName) {
  start(1, 0xc), start(2, 0xd);
  meet(1, 2);
  executor.advance(3 * kSecond);
  EXPECT_EQ(members[1]->peers->connected_since_ns(MemberId(2)), 0u);
  EXPECT_NE(lines().find("cluster ID mismatch: member 1 is in cluster c, member 2 in cluster d"),
            std::string::npos)
      << lines();
  send(1, 2, raft::TimeoutNow{Term(9)});
  executor.advance(kSecond);
  EXPECT_TRUE(members[2]->received.empty());
  // The refusal is logged once, not at every try.
  EXPECT_LT(log->lines().size(), 12u) << lines();
}

// Entry points of containers wait for one of these texts, and discard the member's data after a mismatch.
TEST_F(PeersTest, TheLogHasTheTextsThatEtcdsEntryPointsWaitFor) {
  const auto count = [&](const char* text) {
    const std::vector<std::string> all = log->lines();
    return std::count_if(all.begin(), all.end(),
                         [&](const std::string& line) { return line.find(text) != std::string::npos; });
  };
  start(1, 0xc), start(2, 0xc), start(3, 0xd);
  meet(1, 2);
  members[3]->peers->set(MemberId(1), {url_of(1)});
  executor.advance(3 * kSecond);
  EXPECT_EQ(count("established TCP streaming connection with remote peer"), 2) << lines();
  EXPECT_EQ(count(R"("error":"cluster ID mismatch")"), 1) << "only the caller logs it\n" << lines();
  EXPECT_EQ(count("ignored streaming request; ID mismatch"), 0) << lines();
  members[1]->peers->set(MemberId(4), {url_of(2)});  // the successor of member 2
  executor.advance(3 * kSecond);
  EXPECT_GE(count("ignored streaming request; ID mismatch"), 1) << lines();
}

TEST_F(PeersTest, ARemovedMemberIsToldAndCutOff) {
  pair();
  executor.advance(2 * kSecond);
  members[2]->peers->remove(MemberId(1), {});
  executor.advance(3 * kSecond);
  ASSERT_FALSE(members[1]->removed.empty()) << lines();
  EXPECT_EQ(members[1]->removed[0], 2u);
  members[2]->received.clear();
  send(1, 2, raft::TimeoutNow{Term(9)});
  executor.advance(kSecond);
  EXPECT_TRUE(members[2]->received.empty());
}

TEST_F(PeersTest, NothingIsServedBeforeHello) {
  pair();
  struct Events final : plugin::DialEvents {
    void on_ready() noexcept override {}
    void on_draining() noexcept override {}
  } events;
  plugin::Ref<plugin::ClientSession> session;
  VirtualDialer stranger(&net, {"stranger", &executor, transport.get(), limits});
  stranger.dial(
      url_of(2), plugin::Lane::kControl, &events,
      [&](const plugin::Status& s, plugin::ClientSession* opened) {
        ASSERT_TRUE(s.ok());
        session = plugin::Ref<plugin::ClientSession>::share(opened);
      },
      [](const plugin::Status&) {});
  executor.advance(100 * kMillisecond);
  ASSERT_TRUE(session);
  struct Reader final : plugin::Counted<plugin::StreamReader> {
    void on_headers(plugin::View<plugin::Header>) noexcept override {}
    void on_message(plugin::Buffer) noexcept override {}
    void on_half_close() noexcept override {}
    void on_writable() noexcept override {}
    void on_end(const plugin::End& end) noexcept override {
      text = std::string(end.text.chars(), end.text.size);
    }
    std::string text;
  };
  for (std::string_view method : {kMessagesMethod, std::string_view("/quorate.Peer/Anything")}) {
    auto reader = plugin::make<Reader>();
    plugin::CallInfo info;
    info.method = {method.data(), method.size()};
    plugin::Ref<plugin::ClientWriter> writer;
    ASSERT_TRUE(session->open_call(info, reader.get(), writer.out()).ok());
    const plugin::Buffer nonsense = buffer("nonsense");
    writer->write({&nonsense, 1});
    executor.advance(100 * kMillisecond);
    EXPECT_EQ(reader->text, "the call names no open handshake");
  }
  session->drain();
  executor.advance(kSecond);
}

TEST_F(PeersTest, DamageOnTheWayEndsTheConnectionAndNothingWrongArrives) {
  pair();
  RandomMessages messages(5);
  for (int round = 0; round < 60; ++round) {
    executor.advance(1100 * kMillisecond);
    ASSERT_LE(until_heard(1, 2, 5 * kSecond), 3 * kSecond) << lines();
    members[2]->received.clear();
    net.flip_next(machine_of(1), machine_of(2));
    const std::string data(200, 'd');
    raft::AppendEntries m{Term(1), Index(1), Term(1), Index(1), {}};
    m.entries.push_back({Term(1), Index(2), raft::EntryType::kNormal, buffer(data)});
    const raft::Message sent = m;
    send(1, 2, std::move(m));
    executor.advance(50 * kMillisecond);
    for (const auto& [from, got] : members[2]->received) EXPECT_TRUE(equal(got, sent)) << "round " << round;
  }
  EXPECT_NE(lines().find("the checksum is wrong"), std::string::npos) << "no flip hit a frame's bytes";
}

// A flipped bit in the length that gRPC puts before a message: the other side's transport waits for the rest
// of it, and takes what follows for that rest. Nothing but heartbeats comes after it, so that could last
// minutes.
TEST_F(PeersTest, AMessageThatNeverEndsIsNoticed) {
  pair();
  uint64_t slowest = 0;
  for (int round = 0; round < 200; ++round) {
    executor.advance(200 * kMillisecond);
    net.flip_next(machine_of(1), machine_of(2));
    send(1, 2, raft::Heartbeat{Term(1), Index(2), 3});
    executor.advance(10 * kMillisecond);
    slowest = std::max(slowest, until_heard(1, 2, 60 * kSecond));
  }
  EXPECT_LE(slowest, 6 * kSecond) << lines();
  EXPECT_NE(lines().find("the peer did not receive all frames"), std::string::npos) << "no flip hit a length";
}

// As after a flipped bit in the size of a window (simulator, seed 1128495): frames wait, and pings go on.
TEST_F(PeersTest, AWindowThatNeverOpensIsNoticed) {
  start(1), start(2).deaf_streams = 2;
  meet(1, 2);
  executor.advance(100 * kMillisecond);
  const plugin::Buffer data = buffer(std::string(512 << 10, 'd'));
  const uint64_t began = executor.now();
  while (members[2]->received.empty()) {
    ASSERT_LT(executor.now() - began, 7 * kSecond) << lines();
    raft::AppendEntries m{Term(1), Index(1), Term(1), Index(1), {}};
    m.entries.push_back({Term(1), Index(2), raft::EntryType::kNormal, data});
    send(1, 2, std::move(m));
    executor.advance(100 * kMillisecond);
  }
  EXPECT_NE(lines().find("the peer stopped reading"), std::string::npos) << lines();
}

// Every third chunk of a start has one. A caller was taken for another member so (simulator, seed 1137266);
// the fixture looks at every Welcome.
TEST_F(PeersTest, NoFlippedBitChangesAHelloOrAWelcome) {
  for (int round = 0; round < 300; ++round) {
    const int a = 1 + round % 2, b = 2 - round % 2;
    net.direction(machine_of(a), machine_of(b)).flip_ppm = 333'333;
    start(1), start(2);
    meet(1, 2);
    executor.advance(300 * kMillisecond);
    net.direction(machine_of(a), machine_of(b)).flip_ppm = 0;
    send(a, b, raft::Heartbeat{Term(1), Index(2), 3});
    send(a, b, raft::AppendEntries{Term(1), Index(1), Term(1), Index(1), {}});
    executor.advance(10 * kMillisecond);
    for (const auto& [from, m] : members[b]->received) ASSERT_EQ(from, uint64_t(a)) << "round " << round;
    stop(1), stop(2);
  }
  EXPECT_NE(lines().find("the handshake has a wrong checksum"), std::string::npos) << "no flip hit a Hello";
  EXPECT_NE(lines().find("received a corrupt response"), std::string::npos) << "no flip hit a Welcome";
}

TEST_F(PeersTest, ASlowLinkIsNotTakenForADamagedOne) {
  pair();
  net.direction(machine_of(1), machine_of(2)).bytes_per_second = 400'000;
  const std::string data(256 << 10, 'd');
  for (uint64_t i = 1; i <= 20; ++i) {
    raft::AppendEntries m{Term(1), Index(i), Term(1), Index(1), {}};
    m.entries.push_back({Term(1), Index(i + 1), raft::EntryType::kNormal, buffer(data)});
    members[1]->peers->send({MemberId(2), std::move(m)});
  }
  members[1]->peers->flush();
  for (int i = 0; i < 200; ++i) {  // 13 s for the appends
    send(1, 2, raft::Heartbeat{Term(1), Index(2), 3});
    executor.advance(100 * kMillisecond);
  }
  uint64_t appends = 0;
  for (const auto& [from, m] : members[2]->received)
    appends += std::holds_alternative<raft::AppendEntries>(m);
  EXPECT_EQ(appends, 20u) << lines();
  EXPECT_TRUE(members[1]->unreachable.empty()) << lines();
}

TEST_F(PeersTest, CallsAreAnsweredRefusedOrLost) {
  pair();
  Answer held;
  members[2]->on_request = [&](Request r, Answer answer) {
    if (r.method == "/quorate.Peer/Echo") {
      EXPECT_EQ(r.from, MemberId(1));
      answer({}, r.message);
    } else if (r.method == "/quorate.Peer/Refuse") {
      answer({GrpcCode::kAborted, "no"}, {});
    } else if (r.method == "/quorate.Peer/Hold") {
      held = std::move(answer);
    } else {
      return false;
    }
    return true;
  };
  struct Result {
    std::optional<RpcError> error;
    std::string reply;
  };
  auto ask = [&](uint64_t to, std::string_view method, uint64_t deadline = 0) {
    auto result = std::make_shared<Result>();
    members[1]->peers->call(MemberId(to), method, buffer("question"), deadline,
                            [result](const RpcError& e, plugin::Buffer reply) {
                              ASSERT_FALSE(result->error) << "answered twice";
                              result->error = e;
                              result->reply = std::string(reply.chars(), reply.size());
                            });
    EXPECT_FALSE(result->error) << "answered inside the call";
    executor.advance(20 * kMillisecond);
    return result;
  };
  auto echo = ask(2, "/quorate.Peer/Echo");
  ASSERT_TRUE(echo->error);
  EXPECT_TRUE(echo->error->ok()) << echo->error->text;
  EXPECT_EQ(echo->reply, "question");
  EXPECT_EQ(*ask(2, "/quorate.Peer/Refuse")->error, (RpcError{GrpcCode::kAborted, "no"}));
  EXPECT_EQ(ask(2, "/quorate.Peer/Nothing")->error->grpc_code, GrpcCode::kUnimplemented);
  EXPECT_EQ(ask(9, "/quorate.Peer/Echo")->error->grpc_code, GrpcCode::kUnavailable);

  auto lost = ask(2, "/quorate.Peer/Hold");
  EXPECT_FALSE(lost->error);
  net.reset(machine_of(1), machine_of(2));
  executor.advance(20 * kMillisecond);
  ASSERT_TRUE(lost->error);
  EXPECT_EQ(lost->error->grpc_code, GrpcCode::kUnavailable);
  held({}, buffer("too late"));
}

TEST_F(PeersTest, ADamagedCallIsLostAndNeverMisunderstood) {
  pair();
  const std::string question(300, 'q'), reply(300, 'r');
  uint64_t heard = 0;
  members[2]->on_request = [&](Request r, Answer answer) {
    ++heard;
    EXPECT_EQ(r.method, "/quorate.Peer/Echo");
    EXPECT_EQ(std::string_view(r.message.chars(), r.message.size()), question);
    // Half of the answers are errors: their code and text are guarded, too.
    if (heard % 2 == 0)
      answer({GrpcCode::kAborted, reply}, {});
    else
      answer({}, buffer(reply));
    return true;
  };
  uint64_t lost = 0, whole = 0;
  for (int round = 0; round < 120; ++round) {
    executor.advance(1100 * kMillisecond);
    ASSERT_LE(until_heard(1, 2, 5 * kSecond), 3 * kSecond) << lines();
    const uint64_t before = heard;
    if (round % 2 == 0)
      net.flip_next(machine_of(1), machine_of(2));
    else
      net.flip_next(machine_of(2), machine_of(1));
    auto error = std::make_shared<std::optional<RpcError>>();
    auto got = std::make_shared<std::string>();
    members[1]->peers->call(MemberId(2), "/quorate.Peer/Echo", buffer(question), executor.now() + kSecond,
                            [error, got](const RpcError& e, plugin::Buffer b) {
                              EXPECT_FALSE(*error) << "answered twice";
                              *error = e;
                              got->assign(b.chars(), b.size());
                            });
    executor.advance(10 * kSecond);
    ASSERT_TRUE(*error) << "round " << round;
    const RpcError& e = **error;
    if (e.ok()) {
      EXPECT_EQ(*got, reply) << "round " << round;
      EXPECT_EQ(heard % 2, 1u);
      ++whole;
    } else if (e.grpc_code == GrpcCode::kAborted) {
      EXPECT_EQ(e.text, reply) << "round " << round;
      ++whole;
    } else {
      EXPECT_TRUE(e.grpc_code == GrpcCode::kUnavailable || e.grpc_code == GrpcCode::kDeadlineExceeded)
          << "round " << round << ": " << e.text;
      ++lost;
    }
    EXPECT_LE(heard, before + 1);
  }
  EXPECT_GT(lost, 20u);
  EXPECT_NE(lines().find("a call's checksum is wrong"), std::string::npos) << "no flip hit a question";
  EXPECT_NE(lines().find("received a corrupt response"), std::string::npos) << "no flip hit an answer";
}

// A flipped bit in HTTP/2's own bytes, a stream's number for one, may leave a connection that carries pings
// and heartbeats, and never a call again (simulator, seed 1069520).
TEST_F(PeersTest, CallsAreAnsweredAgainAfterAnyFlippedBit) {
  pair();
  members[2]->on_request = [](Request, Answer answer) {
    answer({}, buffer("r"));
    return true;
  };
  for (int round = 0; round < 3000; ++round) {
    const auto answered = [&, bulk = round % 4 >= 2] {
      auto ok = std::make_shared<bool>(false);
      const auto call = bulk ? &Peers::call_bulk : &Peers::call;
      (*members[1]->peers.*call)(MemberId(2), "/quorate.Peer/Echo", buffer("q"), executor.now() + kSecond / 2,
                                 [ok](const RpcError& e, plugin::Buffer) { *ok = e.ok(); });
      executor.advance(kSecond / 2);
      return *ok;
    };
    net.flip_next(machine_of(1 + round % 2), machine_of(2 - round % 2));
    (void)answered();
    const uint64_t since = executor.now();
    while (!answered()) ASSERT_LT(executor.now() - since, 11 * kSecond) << "round " << round;
  }
}

TEST_F(PeersTest, TheBulkLaneIsThereWhileItIsOfUse) {
  pair();
  members[2]->on_request = [](Request r, Answer answer) {
    answer({}, r.message);
    return true;
  };
  const uint64_t lanes = net.connections();
  const std::string big((1 << 20) - 8, 'b');
  uint64_t answered = 0, failed = 0;
  auto ask = [&](uint64_t to) {
    members[1]->peers->call_bulk(MemberId(to), "/quorate.Peer/Snapshot", buffer(big), 0,
                                 [&](const RpcError& e, plugin::Buffer b) {
                                   (e.ok() ? answered : failed) += 1;
                                   EXPECT_EQ(b.size(), e.ok() ? big.size() : 0u);
                                 });
  };
  for (int i = 0; i < 4; ++i) ask(2);  // before there is a connection
  EXPECT_EQ(answered, 0u);
  executor.advance(200 * kMillisecond);
  EXPECT_EQ(answered, 4u) << lines();
  EXPECT_EQ(net.connections(), lanes + 1);
  ask(9);
  executor.advance(20 * kSecond);
  EXPECT_EQ(failed, 1u) << "there is no such member";
  ask(2);
  executor.advance(20 * kSecond);
  EXPECT_EQ(answered, 5u);
  EXPECT_EQ(net.connections(), lanes + 1) << "it was in use";
  executor.advance(20 * kSecond);
  EXPECT_EQ(net.connections(), lanes) << "it was idle";
  ask(2);
  executor.advance(kSecond);
  EXPECT_EQ(answered, 6u) << "and it comes back";

  // Losing it is nothing that Raft hears of.
  members[1]->unreachable.clear();
  net.block(machine_of(2), machine_of(1));
  ask(2);
  executor.advance(10 * kMillisecond);
  stop(2);
  executor.advance(5 * kSecond);
  EXPECT_EQ(failed, 2u);
  ask(2);
  executor.advance(5 * kSecond);
  EXPECT_EQ(failed, 3u) << "nobody is there: it does not wait for ever";
}

TEST_F(PeersTest, AMemberThatDoesNotReadCostsNoMoreThanItsBacklog) {
  pair();
  net.block(machine_of(1), machine_of(2));
  const std::string data(256 << 10, 'd');
  for (uint64_t i = 1; i < 200; ++i) {
    raft::AppendEntries m{Term(1), Index(i), Term(1), Index(1), {}};
    m.entries.push_back({Term(1), Index(i + 1), raft::EntryType::kNormal, buffer(data)});
    send(1, 2, std::move(m));
    executor.run_until_idle();
  }
  EXPECT_GT(members[1]->unreachable.size(), 199 - Link::kMaxBacklog / data.size() - 10);
}

// Who moves to another address says so before it restarts there, and serves on until then.
TEST_F(PeersTest, NewUrlsWaitForTheEndOfAConnection) {
  pair();
  executor.advance(2 * kSecond);
  members[1]->peers->set(MemberId(2), {"http://elsewhere:1"});
  members[2]->peers->set(MemberId(1), {"http://elsewhere:2"});
  executor.advance(2 * kSecond);
  EXPECT_NE(members[1]->peers->connected_since_ns(MemberId(2)), 0u) << lines();
  EXPECT_LE(until_heard(1, 2, kSecond), kSecond / 10) << lines();
  stop(2);
  start(2);
  net.listen(
      "http://elsewhere:1",
      {machine_of(2), &executor, members[2].get(), {transport.get()}, plugin::ListenerRole::kPeer, limits});
  EXPECT_LE(until_heard(1, 2, 5 * kSecond), kSecond) << lines();
}

TEST_F(PeersTest, NewUrlsMoveTheConnection) {
  pair();
  executor.advance(2 * kSecond);
  stop(2);
  start(2);
  net.stop_listening(url_of(2));
  net.listen(
      "http://elsewhere:1",
      {machine_of(2), &executor, members[2].get(), {transport.get()}, plugin::ListenerRole::kPeer, limits});
  members[2]->peers->set(MemberId(1), {url_of(1)});
  executor.advance(3 * kSecond);
  EXPECT_EQ(members[1]->peers->connected_since_ns(MemberId(2)), 0u);
  members[1]->peers->set(MemberId(2), {url_of(2), "http://elsewhere:1"});
  EXPECT_LE(until_heard(1, 2, 5 * kSecond), kSecond) << lines();
}

}  // namespace
}  // namespace quorate::peer
