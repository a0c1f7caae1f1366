#include "libs/io/net/net.h"

#include <netinet/tcp.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/wait.h>

#include <filesystem>

#include "support/host/net_fixture.h"

namespace quorate::host::test {
namespace {

TEST_F(NetTest, EchoesOverIPv4AndIPv6AndUnix) {
  start();
  std::string path =
      (std::filesystem::temp_directory_path() / ("quorate-net-" + std::to_string(getpid()))).string();
  std::vector<std::string> addresses = {"127.0.0.1:0", "unix:" + path};
  if (int probe = socket(AF_INET6, SOCK_STREAM, 0); probe >= 0) {
    ::close(probe);
    addresses.push_back("[::1]:0");
    addresses.push_back(":0");
    addresses.push_back("0.0.0.0:0");
  }
  for (const std::string& a : addresses) {
    ListenOptions options;
    options.address = a;
    std::string bound = listen(options);
    if (a == ":0") bound = "127.0.0.1" + bound.substr(bound.rfind(':'));
    if (a == "0.0.0.0:0") bound = "[::1]" + bound.substr(bound.rfind(':'));
    Client c(bound);
    std::string got;
    ASSERT_TRUE(until([&] { return loop.turns() > 0; }));
    bool wrote = false;
    ASSERT_TRUE(until([&] {
      if (!wrote) wrote = c.write("ECHO hello") == 10;
      c.read(&got);
      return got == "ECHO hello";
    })) << a;
    ASSERT_EQ(echo.live.size(), 1u);
    const plugin::ConnectionInfo& info = echo.live[0]->connection->info();
    EXPECT_EQ(info.unix_uid, a[0] == 'u' ? static_cast<int64_t>(getuid()) : -1) << a;
    EXPECT_EQ(std::string(info.local_address.chars(), info.local_address.size), bound);
    c.close();
    ASSERT_TRUE(until([&] { return echo.live.empty(); }));
  }
  net->stop_listening();
  EXPECT_FALSE(std::filesystem::exists(path));
}

TEST(Address, ANameIsListenedToWhereClientsLook) {
  auto ordered = [](bool is_wildcard, std::initializer_list<const char*> texts) {
    std::vector<SocketAddress> all;
    for (const char* text : texts) EXPECT_TRUE(resolve(text, false, &all).ok()) << text;
    order_to_listen(is_wildcard, &all);
    std::string out;
    for (const SocketAddress& a : all) out += a.text() + " ";
    return out;
  };
  // What a resolver answers to localhost where /etc/hosts names it twice.
  EXPECT_EQ(ordered(false, {"[::1]:1", "127.0.0.1:1"}), "127.0.0.1:1 [::1]:1 ");
  EXPECT_EQ(ordered(false, {"127.0.0.1:1", "127.0.0.2:1"}), "127.0.0.1:1 127.0.0.2:1 ");
  EXPECT_EQ(ordered(true, {"0.0.0.0:1", "[::]:1"}), "[::]:1 0.0.0.0:1 ");
  std::vector<SocketAddress> localhost;
  ASSERT_TRUE(resolve("localhost:1", true, &localhost).ok());
  EXPECT_EQ(localhost[0].text(), "127.0.0.1:1");
}

// In a network and a view of the files of its own: 0: resolved, 1: not, 2: this may not be tried here.
int resolve_localhost_without_hosts() {
  if (unshare(CLONE_NEWNS | CLONE_NEWNET) != 0 ||
      mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0 ||
      mount("/dev/null", "/etc/hosts", nullptr, MS_BIND, nullptr) != 0 ||
      mount("/dev/null", "/etc/nsswitch.conf", nullptr, MS_BIND, nullptr) != 0)
    return 2;
  std::vector<SocketAddress> found;
  return resolve("localhost:1", true, &found).ok() && found[0].text() == "127.0.0.1:1" ? 0 : 1;
}

TEST(Address, LocalhostNeedsNoHostsFile) {
  const pid_t child = fork();
  ASSERT_GE(child, 0);
  if (child == 0) _exit(resolve_localhost_without_hosts());
  int status = 0;
  ASSERT_EQ(waitpid(child, &status, 0), child);
  ASSERT_TRUE(WIFEXITED(status));
  if (WEXITSTATUS(status) == 2) GTEST_SKIP() << "only root can take /etc/hosts away from a process";
  EXPECT_EQ(WEXITSTATUS(status), 0);
}

TEST_F(NetTest, WhoIsHeldIsServedOnceThatIsAllowed) {
  start();
  ListenOptions options;
  options.held = true;
  Client early(listen(options));
  ASSERT_TRUE(until([&] { return early.write("ECHO") == 4; })) << "the system takes the connection";
  for (int i = 0; i < 50; ++i) loop.turn(false);
  EXPECT_EQ(net->connections(), 0u);
  net->admit();
  EXPECT_TRUE(until([&] { return echo.served == 1; }));
}

TEST_F(NetTest, FirstBytesMayComeOneByOne) {
  start();
  Client c(listen());
  std::string got;
  for (char b : std::string("ECHO!")) {
    bool wrote = false;
    ASSERT_TRUE(until([&] {
      if (!wrote) wrote = c.write(std::string(1, b)) == 1;
      return wrote;
    }));
    ASSERT_TRUE(until([&] { return net->connections() == 1; }));
    loop.turn(false);
  }
  ASSERT_TRUE(until([&] {
    c.read(&got);
    return got == "ECHO!";
  }));
}

TEST_F(NetTest, AnUnknownProtocolIsClosed) {
  start();
  Client c(listen());
  std::string got;
  bool wrote = false, open = true;
  ASSERT_TRUE(until([&] {
    if (!wrote) wrote = c.write("ECHx and so on") > 0;
    open = c.read(&got);
    return !open;
  }));
  EXPECT_EQ(got, "");
  EXPECT_EQ(echo.served, 0);
  ASSERT_TRUE(until([&] { return net->connections() == 0; }));
}

TEST_F(NetTest, ABrowserIsToldWhatIsWrong) {
  start();
  Client client(listen());
  const std::string request = "GET /health HTTP/1.1\r\nHost: x\r\n\r\n";
  bool written = false;
  ASSERT_TRUE(until([&] { return written = written || client.write(request) > 0; }));
  std::string answer;
  ASSERT_TRUE(until([&] { return !client.read(&answer); }));
  EXPECT_TRUE(answer.starts_with("HTTP/1.1 501 ")) << answer;
  EXPECT_TRUE(answer.ends_with("use gRPC (etcdctl)\n")) << answer;
}

// Nobody else would find out that a client's machine is gone, with its watches still here.
TEST_F(NetTest, TheKernelAsksSilentClientsWhetherTheyAreThere) {
  start();
  Client client(listen());
  ASSERT_TRUE(until([&] { return net->connections() == 1; }));
  sockaddr_in ours{}, other{};
  socklen_t size = sizeof ours;
  ASSERT_EQ(getsockname(client.fd, reinterpret_cast<sockaddr*>(&ours), &size), 0);
  int probes = 0, idle = 0;
  for (int fd = 0; fd < 1024; ++fd) {
    size = sizeof other;
    if (getpeername(fd, reinterpret_cast<sockaddr*>(&other), &size) != 0) continue;
    if (other.sin_port != ours.sin_port) continue;
    size = sizeof probes;
    EXPECT_EQ(getsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &probes, &size), 0);
    EXPECT_EQ(getsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, &size), 0);
  }
  EXPECT_EQ(probes, 1);
  EXPECT_EQ(idle, 30);
}

TEST_F(NetTest, DialsItself) {
  start();
  std::string bound = listen();
  struct Events : plugin::DialEvents {
    int ready = 0;
    void on_ready() noexcept override { ++ready; }
    void on_draining() noexcept override {}
  } events;
  Echo client_side;
  client_side.echoes = false;
  auto client = plugin::make<EchoTransport>(&client_side);
  DialOptions options;
  options.transport = client.get();
  options.events = &events;
  for (const std::string& a : {bound, "localhost" + bound.substr(bound.rfind(':'))}) {
    options.address = a;
    plugin::ClientSession* session = nullptr;
    bool closed = false;
    net->dial(
        options,
        [&](const plugin::Status& s, plugin::ClientSession* made) {
          EXPECT_TRUE(s.ok()) << s.text();
          session = made;
        },
        [&](const plugin::Status&) { closed = true; });
    EXPECT_EQ(session, nullptr);
    ASSERT_TRUE(
        until([&] { return session != nullptr && static_cast<EchoSession*>(session)->received == 4; }));
    EXPECT_EQ(std::string(static_cast<EchoSession*>(session)->connection->info().remote_address.chars(), 9),
              "127.0.0.1");
    static_cast<EchoSession*>(session)->connection->close(plugin::CloseMode::kGraceful);
    ASSERT_TRUE(until([&] { return closed && net->connections() == 0; }));
  }
  EXPECT_EQ(events.ready, 2);
  EXPECT_EQ(client_side.closed, 2);
}

}  // namespace
}  // namespace quorate::host::test
