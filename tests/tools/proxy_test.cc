#include <gtest/gtest.h>
#include <sys/resource.h>

#include <csignal>
#include <filesystem>
#include <random>
#include <utility>

#include "support/process.h"
#include "support/sanitizer.h"
#include "tools/socket.h"

namespace quorate::test {
namespace {

using Words = std::vector<std::string>;

constexpr Millis kLimit(30'000);

std::string binary() { return env_or("QUORATE_BIN", QUORATE_BINARY_DIR "/bin/quorate"); }
std::string address(uint16_t port) { return "127.0.0.1:" + std::to_string(port); }
bool contains(const std::string& text, const std::string& part) { return text.find(part) != text.npos; }

class Proxy : public testing::Test {
 protected:
  void start(const std::string& endpoints, const Words& flags = {}, Words argv = {}) {
    argv.insert(argv.end(), {binary(), "gateway", "start", "--listen-addr", address(port_)});
    argv.push_back("--endpoints=" + endpoints);
    argv.insert(argv.end(), flags.begin(), flags.end());
    process_ = std::make_unique<Process>(Command{argv, {}, {}}, dir_ / "gateway");
    ASSERT_TRUE(logs("ready to proxy client requests")) << process_->err();
  }

  bool logs(const std::string& text) {
    return wait_until(kLimit, [&] { return contains(process_->err(), text); });
  }

  // Whether a new client of the gateway arrives at this member.
  bool arrives_at(const Socket& member) const {
    const Socket client = Socket::connect(port_);
    client.send("ping");
    return member.accept().receive(4) == "ping";
  }

  size_t descriptors() const {
    const std::filesystem::directory_iterator all("/proc/" + std::to_string(process_->pid()) + "/fd");
    return std::distance(begin(all), end(all));
  }
  bool returns_to(size_t count) const {
    return wait_until(kLimit, [&] { return descriptors() == count; });
  }

  TempDir dir_;
  const uint16_t port_ = free_port();
  const uint16_t a_ = free_port();
  const uint16_t b_ = free_port();
  const std::string both_ = address(a_) + "," + address(b_);
  std::unique_ptr<Process> process_;
};

TEST_F(Proxy, TakesMembersInTurnAndAcceptsUrlsNamesAndRepeatedFlags) {
  const Socket a = Socket::listen(a_);
  const Socket b = Socket::listen(b_);
  start("https://" + address(a_) + "/, " + address(a_),
        {"--endpoints", "localhost:" + std::to_string(b_), "--insecure-discovery", "--discovery-srv="});
  for (const Socket* member : {&a, &b, &a, &b}) ASSERT_TRUE(arrives_at(*member));
  EXPECT_TRUE(logs(R"("flag has no effect","flag-name":"insecure-discovery")")) << process_->err();
}

TEST_F(Proxy, SkipsADeadMemberUntilAProbeSucceeds) {
  const Socket b = Socket::listen(b_);
  start(both_, {"--retry-delay=20ms"});
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(arrives_at(b));
  EXPECT_TRUE(logs(R"("deactivated endpoint","address":")" + address(a_)));

  const Socket a = Socket::listen(a_);
  EXPECT_TRUE(a.accept().ends());  // the probe
  ASSERT_TRUE(logs(R"("activated endpoint","address":")" + address(a_)));
  for (const Socket* member : {&a, &b}) ASSERT_TRUE(arrives_at(*member));
}

TEST_F(Proxy, TriesInactiveMembersOnlyWhenNoOtherIsReachable) {
  start(both_, {"--retry-delay=1h"});
  EXPECT_TRUE(Socket::connect(port_).ends());
  EXPECT_TRUE(logs("no endpoint is reachable"));

  Socket b = Socket::listen(b_);
  ASSERT_TRUE(arrives_at(b));
  const Socket a = Socket::listen(a_);
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(arrives_at(b));
  b.close();
  EXPECT_TRUE(arrives_at(a));
}

TEST_F(Proxy, SkipsAMemberThatDoesNotRespond) {
  // With a full backlog, the kernel drops connection attempts, as a machine that is switched off does.
  const Socket a = Socket::listen(a_, 0);
  const Socket filler = Socket::connect(a_);
  const Socket b = Socket::listen(b_);
  start(both_, {"--dial-timeout=500ms"});
  EXPECT_TRUE(arrives_at(b));
  EXPECT_TRUE(logs("the connection attempt timed out"));
}

TEST_F(Proxy, ForwardsAHalfCloseInEitherDirection) {
  const Socket a = Socket::listen(a_);
  start(address(a_));
  const size_t idle = descriptors();
  for (const bool client_first : {true, false}) {
    const Socket client = Socket::connect(port_);
    const Socket member = a.accept();
    const Socket& first = client_first ? client : member;
    const Socket& second = client_first ? member : client;
    first.send("request");
    first.half_close();
    EXPECT_EQ(second.receive(7), "request");
    EXPECT_TRUE(second.ends());
    second.send("response");
    second.half_close();
    EXPECT_EQ(first.receive(8), "response");
    EXPECT_TRUE(first.ends());
    EXPECT_TRUE(returns_to(idle));
  }
}

TEST_F(Proxy, AResetOnOneSideClosesTheOther) {
  const Socket a = Socket::listen(a_);
  start(address(a_));
  const size_t idle = descriptors();
  for (const bool client_resets : {true, false}) {
    Socket client = Socket::connect(port_);
    Socket member = a.accept();
    client.send("x");
    ASSERT_EQ(member.receive(1), "x");
    (client_resets ? client : member).reset();
    EXPECT_TRUE((client_resets ? member : client).ends());
    EXPECT_TRUE(returns_to(idle));
  }
}

TEST_F(Proxy, ASlowReaderStopsItsWriterAndNobodyElse) {
  const Socket a = Socket::listen(a_);
  start(address(a_));
  const Socket client = Socket::connect(port_);
  const Socket member = a.accept();
  std::mt19937 random(1);
  std::string block(1'000'003, 0);
  for (char& byte : block) byte = static_cast<char>(random());

  constexpr size_t kMoreThanKernelBuffers = 256 << 20;
  size_t sent = 0;
  while (sent < kMoreThanKernelBuffers && member.is_ready(POLLOUT, Millis(300)))
    sent += member.send(std::string_view(block).substr(sent % block.size()), MSG_DONTWAIT);
  ASSERT_LT(sent, kMoreThanKernelBuffers);

  EXPECT_TRUE(arrives_at(a));
  client.send("up");
  EXPECT_EQ(member.receive(2), "up");
  member.half_close();
  for (size_t at = 0; at < sent; at += block.size()) {
    const size_t size = std::min(block.size(), sent - at);
    ASSERT_TRUE(client.receive(size) == block.substr(0, size)) << "at " << at;
  }
  EXPECT_TRUE(client.ends());
}

TEST_F(Proxy, RefusesClientsBeyondTheDescriptorLimitAndRecovers) {
  const Socket a = Socket::listen(a_);
  start(address(a_), {}, {"/bin/sh", "-c", R"(ulimit -n 46 && exec "$@")", "sh"});
  ASSERT_TRUE(logs(R"("max-clients":"10")")) << process_->err();
  const size_t idle = descriptors();
  std::vector<Socket> sockets;
  for (int i = 0; i < 10; ++i) {
    sockets.push_back(Socket::connect(port_));
    sockets.push_back(a.accept());
  }
  EXPECT_TRUE(Socket::connect(port_).ends());
  EXPECT_TRUE(logs("raise the limit of open files"));
  sockets[0].send("still");
  EXPECT_EQ(sockets[1].receive(5), "still");
  sockets.clear();
  ASSERT_TRUE(returns_to(idle));
  EXPECT_TRUE(arrives_at(a));
}

TEST_F(Proxy, SurvivesRunningOutOfDescriptorsAndBlamesNoMember) {
  if (kSanitized) GTEST_SKIP() << "a sanitizer needs descriptors, to tell what memory it may read";
  const Socket a = Socket::listen(a_);
  start(address(a_));
  const size_t idle = descriptors();
  const auto set_limit = [this](rlim_t count) {
    rlimit limit{};
    ASSERT_EQ(prlimit(process_->pid(), RLIMIT_NOFILE, nullptr, &limit), 0);
    limit.rlim_cur = count;
    ASSERT_EQ(prlimit(process_->pid(), RLIMIT_NOFILE, &limit, nullptr), 0);
  };
  set_limit(idle + 1);  // enough to accept, but not to dial
  EXPECT_TRUE(Socket::connect(port_).ends());
  EXPECT_TRUE(logs("Too many open files"));

  set_limit(idle);
  const Socket waiting = Socket::connect(port_);
  waiting.send("late");
  EXPECT_TRUE(logs("failed to accept a connection"));
  set_limit(idle + 10);
  EXPECT_EQ(a.accept().receive(4), "late");
  EXPECT_FALSE(contains(process_->err(), "deactivated"));
}

TEST_F(Proxy, StopsOnSigtermAndCanRestartAtOnce) {
  const Socket a = Socket::listen(a_);
  start(address(a_));
  const Socket client = Socket::connect(port_);
  const Socket member = a.accept();
  process_->signal(SIGHUP);
  client.send("x");
  EXPECT_EQ(member.receive(1), "x");
  process_->signal(SIGTERM);
  EXPECT_EQ(process_->wait(kLimit), 0);
  EXPECT_TRUE(client.ends());
  EXPECT_TRUE(member.ends());
  EXPECT_TRUE(logs("received signal; shutting down"));

  std::filesystem::remove(dir_ / "gateway.err");
  start(address(a_));
  EXPECT_TRUE(arrives_at(a));
}

void expect_error(Words arguments, int code, const std::string& text) {
  arguments.insert(arguments.begin(), binary());
  const Ended ended = run({arguments, {}, {}});
  EXPECT_EQ(ended.code, code) << ended.err;
  EXPECT_TRUE(contains(ended.err, text)) << ended.err;
  EXPECT_EQ(split_lines(ended.err).size(), 1u) << ended.err;
}

TEST_F(Proxy, RefusesItsOwnAddressAsAnEndpoint) {
  const std::string port = ":" + std::to_string(port_);
  const std::pair<std::string, std::string> cases[] = {
      {"127.0.0.1", "127.0.0.1"}, {"127.0.0.1", "localhost"},          {"localhost", "127.0.0.1"},
      {"127.0.0.1", "0.0.0.0"},   {"127.0.0.1", "[::ffff:127.0.0.1]"}, {"0.0.0.0", "127.0.0.2"}};
  for (const auto& [listen, endpoint] : cases)
    expect_error({"gateway", "start", "--listen-addr", listen + port, "--endpoints", address(a_),
                  "--endpoints", endpoint + port},
                 1, endpoint + port + ": it is the gateway's own address");
}

TEST_F(Proxy, AWrongCommandLineGetsOneLineWithTheCure) {
  expect_error({"gateway"}, 2, "use `quorate gateway start");
  expect_error({"gateway", "strat"}, 2, R"("strat"; did you mean `quorate gateway start`?)");
  expect_error({"gatway", "start"}, 1, "did you mean `quorate gateway`?");
  const Socket taken = Socket::listen(b_);
  const auto with = [this](const std::string& flag) {
    return Words{"gateway", "start", "--listen-addr", address(b_), "--endpoints", address(a_), flag};
  };
  const std::pair<const char*, const char*> cases[] = {
      {"--endpoint=x", R"(unknown flag "--endpoint"; did you mean --endpoints?)"},
      {"-retry-delay", "did you mean --retry-delay?"},
      {"--zzz=", R"(unknown flag "--zzz"; see quorate gateway --help)"},
      {"stray\n", R"("stray\x0a" is not a flag)"},
      {"--retry-delay", "'--retry-delay' is missing"},
      {"--retry-delay=5", R"(--retry-delay: "5" is not a duration)"},
      {"--dial-timeout=0s", "--dial-timeout"},
      {"--endpoints=", "--endpoints: is empty"},
      {"--endpoints=127.0.0.1", R"("127.0.0.1" is not a TCP address)"},
      {"--endpoints=127.0.0.1:0", "is not a TCP address"},
      {"--endpoints=127.0.0.1:65536", "is not a TCP address"},
      {"--endpoints=unix://socket", "is not a TCP address"},
      {"--listen-addr=nowhere", R"(--listen-addr: "nowhere" is not a TCP address)"}};
  for (const auto& [flag, text] : cases) expect_error(with(flag), 2, text);
  expect_error(with("--retry-delay=1s"), 1, "Address already in use; stop the process");
}

TEST_F(Proxy, HelpNamesTheCommandAndItsFlags) {
  EXPECT_TRUE(contains(run({{binary(), "--help"}, {}, {}}).out, "quorate gateway start"));
  for (const Words& argv :
       {Words{binary(), "gateway", "--help"}, Words{binary(), "gateway", "start", "-h"}}) {
    const Ended ended = run({argv, {}, {}});
    EXPECT_EQ(ended.code, 0);
    EXPECT_TRUE(contains(ended.out, "--listen-addr '127.0.0.1:23790'")) << ended.out;
  }
}

TEST_F(Proxy, AWatchContinuesWhenTheMemberBehindItIsKilled) {
  const std::string etcdctl = env_or("QUORATE_ETCDCTL", find_program("etcdctl"));
  if (etcdctl.empty()) GTEST_SKIP() << "etcdctl is not installed";
  const Words names = {"m0", "m1", "m2"};
  const Words clients = {"http://" + address(a_), "http://" + address(b_), "http://" + address(free_port())};
  Words peers;
  std::string cluster;
  for (const std::string& name : names) {
    peers.push_back("http://" + address(free_port()));
    cluster.append(cluster.empty() ? "" : ",").append(name).append("=").append(peers.back());
  }
  std::vector<std::unique_ptr<Process>> members;
  for (size_t i = 0; i < names.size(); ++i) {
    const Words argv = {binary(),
                        "--name=" + names[i],
                        "--data-dir=" + dir_ / names[i],
                        "--listen-client-urls=" + clients[i],
                        "--advertise-client-urls=" + clients[i],
                        "--listen-peer-urls=" + peers[i],
                        "--initial-advertise-peer-urls=" + peers[i],
                        "--initial-cluster=" + cluster};
    members.push_back(std::make_unique<Process>(Command{argv, {}, {}}, dir_ / names[i]));
  }
  for (const auto& member : members)
    ASSERT_TRUE(wait_until(kLimit, [&] { return contains(member->err(), "ready to serve client requests"); }))
        << member->err();
  start(clients[0] + "," + clients[1] + "," + clients[2]);

  // The watcher is the first client, so it is connected to the first member.
  const size_t idle = descriptors();
  const std::string endpoints = "--endpoints=" + address(port_);
  Process watcher({{etcdctl, endpoints, "watch", "--rev=1", "key"}, {}, {}}, dir_ / "watcher");
  ASSERT_TRUE(returns_to(idle + 2));
  const auto put_is_seen = [&](const std::string& value) {
    const Command put{{etcdctl, endpoints, "put", "key", value}, {}, {}};
    return wait_until(kLimit, [&] { return run(put).code == 0; }) &&  // an election may fail one
           wait_until(kLimit, [&] { return contains(watcher.out(), value); });
  };
  ASSERT_TRUE(put_is_seen("before")) << watcher.err();
  members[0]->kill();
  for (const char* value : {"first", "second", "third"}) ASSERT_TRUE(put_is_seen(value)) << watcher.err();
  EXPECT_TRUE(logs(R"("deactivated endpoint","address":")" + address(a_)));
}

}  // namespace
}  // namespace quorate::test
