#include "tools/client/fixture.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "rpc.pb.h"

namespace quorate::client {
namespace {

sockaddr_in loopback(uint16_t port) {
  return {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
}

int tcp_socket() {
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  return fd;
}

// False if either side has closed. A negative `to` discards the bytes.
bool copy(int from, int to) {
  char bytes[65536];
  const ssize_t size = read(from, bytes, sizeof bytes);
  return size > 0 && (to < 0 || send(to, bytes, static_cast<size_t>(size), MSG_NOSIGNAL) == size);
}

}  // namespace

Options options_for(std::vector<std::string> endpoints) {
  return {.endpoints = std::move(endpoints), .dial_timeout = kLimit, .request_timeout = kLimit};
}

std::string quorate_binary() { return test::env_or("QUORATE_BIN", QUORATE_BINARY_DIR "/bin/quorate"); }

test::Command etcdctl(const std::string& endpoint, const std::vector<std::string>& arguments) {
  test::Command command{{test::env_or("QUORATE_ETCDCTL", test::find_program("etcdctl")),
                         "--endpoints=" + endpoint, "--dial-timeout=30s", "--command-timeout=30s"},
                        {"ETCDCTL_API=3"}};
  command.argv.insert(command.argv.end(), arguments.begin(), arguments.end());
  return command;
}

Members::Members(std::string binary, size_t size, std::vector<std::string> flags, std::string url)
    : binary_(std::move(binary)), flags_(std::move(flags)), url_(std::move(url)), members_(size) {
  for (size_t i = 0; i < size; ++i) launch(i);
  if (!url_.empty()) return;
  for (size_t i = 0; i < size; ++i) must(client_for({endpoint(i)}).get("ready"));
}

std::string Members::endpoint(size_t i) const { return "127.0.0.1:" + std::to_string(port(i)); }

std::vector<std::string> Members::endpoints() const {
  std::vector<std::string> all(members_.size());
  for (size_t i = 0; i < all.size(); ++i) all[i] = endpoint(i);
  return all;
}

void Members::launch(size_t i) {
  std::string cluster;
  for (size_t j = 0; j < members_.size(); ++j)
    cluster.append(j == 0 ? "m" : ",m").append(std::to_string(j)).append("=").append(members_[j].peer_url);
  const std::string name = "m" + std::to_string(i), url = url_.empty() ? "http://" + endpoint(i) : url_;
  test::Command command{{binary_, "--name=" + name, "--data-dir=" + (dir_ / name),
                         "--listen-client-urls=" + url, "--advertise-client-urls=" + url,
                         "--listen-peer-urls=" + members_[i].peer_url,
                         "--initial-advertise-peer-urls=" + members_[i].peer_url,
                         "--initial-cluster=" + cluster, "--heartbeat-interval=20",
                         members_.size() == 1 ? "--election-timeout=100" : "--election-timeout=500"}};
  command.argv.insert(command.argv.end(), flags_.begin(), flags_.end());
  members_[i].process = std::make_unique<test::Process>(command, dir_ / name);
}

size_t Members::leader() {
  const auto connection = must(Connection::open(options_for(endpoints())));
  size_t i = 0;
  const bool found = eventually([&] {
    i = (i + 1) % members_.size();
    etcdserverpb::StatusResponse status;
    return process(i).running() &&
           connection
               ->call("/etcdserverpb.Maintenance/Status", etcdserverpb::StatusRequest(), status,
                      {.endpoint = endpoint(i)})
               .ok() &&
           status.leader() == status.header().member_id();
  });
  if (!found) throw std::runtime_error("the cluster has no leader");
  return i;
}

std::vector<std::string> ServerTest::servers() {
  if (test::env_or("QUORATE_ETCD_NEW", "").empty()) return {"quorate", "etcd"};
  return {"quorate", "etcd", "etcd_new"};
}

std::string ServerTest::binary() {
  if (GetParam() == "quorate") return quorate_binary();
  if (GetParam() == "etcd") return test::env_or("QUORATE_ETCD", test::find_program("etcd"));
  return test::env_or("QUORATE_ETCD_NEW", "");
}

void ServerTest::SetUp() {
  if (binary().empty()) GTEST_SKIP() << "etcd is not installed";
}

Relay::Relay(uint16_t target, Mode mode) : target_(target), listener_(tcp_socket()), mode_(mode) {
  const sockaddr_in address = loopback(port_);
  if (bind(listener_, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
      listen(listener_, 16) != 0)
    throw std::runtime_error("cannot listen on " + endpoint());
  thread_ = std::jthread([this](const std::stop_token& stop) {
    for (; !stop.stop_requested(); ++steps_) step();
  });
}

Relay::~Relay() {
  set(Mode::kRefuse);
  thread_ = {};
  close(listener_);
}

void Relay::set(Mode mode) {
  mode_ = mode;
  const uint64_t before = steps_;
  eventually([&] { return steps_ >= before + 2; });
}

void Relay::step() {
  const Mode mode = mode_;
  std::vector<pollfd> fds = {{listener_, POLLIN}};
  for (const Pair& pair : pairs_) {
    fds.push_back({mode == Mode::kHoldRequests ? -1 : pair.client, POLLIN});
    fds.push_back({pair.server, POLLIN});
  }
  poll(fds.data(), fds.size(), 10);

  std::vector<Pair> open;
  const auto keep = [&](const Pair& pair, bool alive) {
    if (alive && mode != Mode::kRefuse) return open.push_back(pair);
    close(pair.client);
    close(pair.server);
  };
  for (size_t i = 0; i < pairs_.size(); ++i) {
    const Pair& pair = pairs_[i];
    keep(pair, (fds[2 * i + 1].revents == 0 || copy(pair.client, pair.server)) &&
                   (fds[2 * i + 2].revents == 0 ||
                    copy(pair.server, mode == Mode::kDropResponses ? -1 : pair.client)));
  }
  if (fds[0].revents != 0) {
    const Pair pair{accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC), tcp_socket()};
    const sockaddr_in address = loopback(target_);
    keep(pair, connect(pair.server, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0);
  }
  pairs_ = std::move(open);
}

}  // namespace quorate::client
