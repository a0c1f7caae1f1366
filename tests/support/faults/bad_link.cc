#include "support/faults/bad_link.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include <deque>
#include <list>
#include <stdexcept>

namespace quorate::test {

struct BadLink::Flow {
  using Time = std::chrono::steady_clock::time_point;
  int from, to;
  std::deque<std::pair<Time, std::string>> packets{};
  Time next_read{};
  bool is_lost = false;
};

BadLink::BadLink(uint16_t port, uint16_t target)
    : target_(target), listener_(socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)) {
  const sockaddr_in address{AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}};
  const int on = 1;
  setsockopt(listener_, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (bind(listener_, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
      listen(listener_, 64) != 0)
    throw std::runtime_error("cannot listen at port " + std::to_string(port));
  thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
}

BadLink::~BadLink() {
  thread_ = {};
  close(listener_);
}

void BadLink::run(const std::stop_token& stop) {
  std::list<std::pair<Flow, Flow>> connections;
  for (bool stops = false; !stops; std::this_thread::sleep_for(Millis(2))) {
    stops = stop.stop_requested();
    if (const int client = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC); client >= 0) {
      const sockaddr_in address{AF_INET, htons(target_), {htonl(INADDR_LOOPBACK)}, {}};
      const int server = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
      // A failure shows at the first read.
      (void)connect(server, reinterpret_cast<const sockaddr*>(&address), sizeof address);
      for (const int fd : {client, server}) setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
      connections.emplace_back(Flow{client, server}, Flow{server, client});
    }
    connections.remove_if([&](std::pair<Flow, Flow>& both) {
      if (!stops && advance(both.first) && advance(both.second)) return false;
      close(both.first.from);
      close(both.first.to);
      return true;
    });
  }
}

// False: the connection has ended.
bool BadLink::advance(Flow& flow) const {
  const auto now = std::chrono::steady_clock::now();
  if (const int rate = bytes_per_second; now >= flow.next_read) {
    char bytes[1 << 16];
    const ssize_t size = recv(flow.from, bytes, rate != 0 ? 4096 : sizeof bytes, MSG_DONTWAIT);
    if (size == 0 || (size < 0 && errno != EAGAIN)) return false;
    if (size > 0) {
      flow.is_lost |= static_cast<size_t>(size) > largest_packet;
      if (!flow.is_lost) flow.packets.emplace_back(now + Millis(delay_ms), std::string(bytes, size));
      if (rate != 0) flow.next_read = now + Millis(1000 * size / rate);
    }
  }
  while (!flow.packets.empty() && flow.packets.front().first <= now) {
    std::string& packet = flow.packets.front().second;
    const ssize_t sent = send(flow.to, packet.data(), packet.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent < 0) return errno == EAGAIN;
    if (packet.erase(0, sent).empty()) flow.packets.pop_front();
  }
  return true;
}

}  // namespace quorate::test
