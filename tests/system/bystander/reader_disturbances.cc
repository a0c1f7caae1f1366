// Large responses that wait for slow and frozen readers.
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "support/e2e/raw_client.h"
#include "support/http2_bytes.h"
#include "system/bystander/disturbances.h"

namespace quorate::test::bystander {
namespace {

constexpr size_t kValueBytes = 100'000;

// Forwards one connection to a loopback port, and reads the server's bytes at a fixed rate.
class SlowLink {
 public:
  SlowLink(uint16_t target, int64_t bytes_per_second)
      : listener_(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    // free_port() also returns ports whose last connections are in TIME_WAIT.
    const int reuse = 1;
    setsockopt(listener_, SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof reuse);
    const sockaddr_in own = loopback(port_);
    require(bind(listener_, reinterpret_cast<const sockaddr*>(&own), sizeof own) == 0 &&
                listen(listener_, 1) == 0,
            "cannot listen");
    thread_ = std::jthread([=, this](const std::stop_token& stop) {
      if (!await_input(listener_, stop)) return;
      const int client = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC);
      const int server = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), buffer = 256 << 10;
      setsockopt(server, SOL_SOCKET, SO_RCVBUF, &buffer, sizeof buffer);
      const sockaddr_in address = loopback(target);
      if (connect(server, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0) {
        const std::jthread requests([&] { copy(client, server, INT64_MAX, stop); });
        copy(server, client, bytes_per_second, stop);
      }
      close(client);
      close(server);
    });
  }
  SlowLink(const SlowLink&) = delete;
  ~SlowLink() {
    thread_ = {};
    close(listener_);
  }
  std::string endpoint() const { return "127.0.0.1:" + std::to_string(port_); }

 private:
  static sockaddr_in loopback(uint16_t port) { return {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}}; }
  static bool await_input(int fd, const std::stop_token& stop) {
    for (pollfd entry{fd, POLLIN, 0}; !stop.stop_requested();)
      if (poll(&entry, 1, 50) > 0) return true;
    return false;
  }
  static void copy(int from, int to, int64_t bytes_per_second, const std::stop_token& stop) {
    std::vector<char> bytes(64 << 10);
    for (Clock::time_point due = Clock::now(); await_input(from, stop); std::this_thread::sleep_until(due)) {
      const ssize_t size = read(from, bytes.data(), bytes.size());
      if (size <= 0 || send(to, bytes.data(), size, MSG_NOSIGNAL) != size) break;
      due = std::max(due, Clock::now() - Millis(20)) +
            std::chrono::nanoseconds(size * 1'000'000'000 / bytes_per_second);
    }
    shutdown(to, SHUT_RDWR);
  }

  const uint16_t port_ = free_port();
  const int listener_;
  std::jthread thread_;
};

void get_value(const Client& client) {
  require(client.call(&Kv::Range, field("key", "value")).kvs(0).value().size() == kValueBytes,
          "a wrong value");
}

void share_slow_connection(Scenario& s) {
  Client slow = s.connect();
  slow.put("value", random_value(kValueBytes));
  const auto link = std::make_shared<SlowLink>(s.testbed.cluster()[0].port(), s.size(10, 25) * 1'000'000);
  slow.channel = connect_to(link->endpoint(), {}, s.testbed.settings().timeout);
  const int gets = s.size(50, 200);
  s.bystander.add_own("get on the slow connection", {.threads = gets, .min_steps = s.size(100, 2500)},
                      [slow, link](int64_t) { get_value(slow); });
  s.bystander.add_own("event on the slow connection", {.pause = Millis(100), .min_steps = 3},
                      [writer = s.connect(), watch = std::make_shared<Watch>(slow, field("key", "event")),
                       link](int64_t step) {
                        writer.put("event", random_value(kValueBytes, step));
                        watch->read_events(1);
                      });
}

// 200 gets, whose responses have the window that a client of gRPC begins with.
std::string gets_of_frozen_client(const std::string& token) {
  const std::string get = message(parse<pb::RangeRequest>(field("key", "value")).SerializeAsString());
  std::string bytes = RawClient::preface() + frame(kSettings, kAck, 0);
  for (uint32_t stream = 1; stream < 400; stream += 2) {
    bytes += headers(stream, request({{":path", "/etcdserverpb.KV/Range"}, {"token", token}})) +
             frame(kData, kEndStream, stream, get);
  }
  return bytes;
}

void freeze_readers(Scenario& s) {
  const Client client = s.connect();
  client.put("value", random_value(kValueBytes));
  const auto frozen = std::make_shared<std::list<RawClient>>();
  s.once("freeze", [&s, frozen, gets = gets_of_frozen_client(client.token)](int64_t) {
    for (int i = 0; i < 36; ++i)
      require(frozen->emplace_back(s.testbed.cluster()[0].port(), 4096).send(gets),
              "the requests were not read");
  });
  s.bystander.add_own("new connection", {.pause = Millis(200), .min_steps = s.size(2, 10)}, [&s](int64_t) {
    const Client fresh = s.connect();
    const int gets = s.size(20, 200);
    in_parallel(gets, gets, [&](int) { get_value(fresh); });
  });
}

}  // namespace

Disturbances reader_disturbances() {
  return {
      {.name = "slow_connection",
       .description = "200 gets of 100 kB and a watch share a connection of 25 MB/s",
       .prepare = share_slow_connection,
       .pairable = false},
      {.name = "frozen_readers",
       .description = "36 clients freeze with 200 gets each; new connections make as many",
       .prepare = freeze_readers,
       .pairable = false},
  };
}

}  // namespace quorate::test::bystander
