// Name servers and a proxy on loopback that work, but slowly.
#pragma once

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <unistd.h>

#include <thread>

#include "support/process.h"

namespace quorate::test {

struct LoopbackSocket {
  LoopbackSocket(int type, uint16_t port, uint32_t ip = INADDR_LOOPBACK)
      : fd(socket(AF_INET, type | SOCK_CLOEXEC, 0)) {
    const sockaddr_in address{AF_INET, htons(port), {htonl(ip)}, {}};
    EXPECT_EQ(bind(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
  }
  LoopbackSocket(const LoopbackSocket&) = delete;
  ~LoopbackSocket() { close(fd); }
  bool is_readable() const {
    pollfd entry{fd, POLLIN, 0};
    return poll(&entry, 1, 50) > 0;
  }
  const int fd;
};

// Every name has the address 127.0.0.1, and no other record.
inline void serve_dns_query(int fd) {
  std::string query(512, '\0');
  sockaddr_in from{};
  socklen_t size = sizeof from;
  if (recvfrom(fd, query.data(), query.size(), 0, reinterpret_cast<sockaddr*>(&from), &size) < 0) return;
  const size_t name_end = query.find('\0', 12);
  const char count = query.at(name_end + 2) == 1 ? 1 : 0;
  std::string response = query.substr(0, 2) + std::string{'\x85', '\x80', 0, 1, 0, count, 0, 0, 0, 0} +
                         query.substr(12, name_end + 5 - 12);
  if (count != 0) response += {'\xc0', 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 1};
  sendto(fd, response.data(), response.size(), 0, reinterpret_cast<sockaddr*>(&from), size);
}

// Runs `body` in a private network, where the first name server is silent and so each look-up takes 6 s.
inline void with_silent_first_name_server(const std::function<void()>& body) {
  const TempDir dir;
  free_port();  // this process claims its range of ports where the others can see that
  std::thread([&] {
    if (unshare(CLONE_NEWNET | CLONE_NEWNS) != 0 ||
        mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0)
      GTEST_SKIP() << "needs the right to make namespaces";
    char machine[256] = "";
    gethostname(machine, sizeof machine - 1);
    const std::pair<std::string, std::string> files[] = {
        {"hosts", std::string("127.0.0.1 localhost ") + machine + "\n::1 " + machine + "\n"},
        {"nsswitch.conf", "hosts: files dns\n"},
        {"resolv.conf", "nameserver 127.0.0.2\nnameserver 127.0.0.1\noptions timeout:6\n"}};
    for (const auto& [name, text] : files) {
      write_text(dir / name, text);
      ASSERT_EQ(mount((dir / name).c_str(), ("/etc/" + name).c_str(), nullptr, MS_BIND, nullptr), 0);
    }
    ifreq lo{.ifr_ifrn = {"lo"}, .ifr_ifru = {.ifru_flags = IFF_UP}};
    ASSERT_EQ(ioctl(LoopbackSocket(SOCK_DGRAM, 0, INADDR_ANY).fd, SIOCSIFFLAGS, &lo), 0);
    const LoopbackSocket silent(SOCK_DGRAM, 53, INADDR_LOOPBACK + 1), working(SOCK_DGRAM, 53);
    const std::jthread server([&](const std::stop_token& stop) {
      while (!stop.stop_requested())
        if (working.is_readable()) serve_dns_query(working.fd);
    });
    body();
  }).join();
}

// Forwards each connection to the loopback port of `url`, after a delay.
class DelayingProxy {
 public:
  DelayingProxy(const std::string& url, Millis delay)
      : target_(std::stoi(url.substr(url.rfind(':') + 1))), delay_(delay) {
    EXPECT_EQ(listen(listener_.fd, 16), 0);
    thread_ = std::jthread([this](const std::stop_token& stop) {
      std::vector<std::jthread> connections;
      while (!stop.stop_requested()) {
        const int fd = listener_.is_readable() ? accept4(listener_.fd, nullptr, nullptr, SOCK_CLOEXEC) : -1;
        if (fd < 0) continue;
        connections.emplace_back([this, fd, stop] {
          forward(fd, stop);
          close(fd);
        });
      }
    });
  }
  std::string url(const std::string& scheme) const {
    return scheme + "://127.0.0.1:" + std::to_string(port_);
  }

 private:
  void forward(int client, const std::stop_token& stop) const {
    if (wait_until(delay_, [&] { return stop.stop_requested(); })) return;
    const LoopbackSocket server(SOCK_STREAM, 0);
    const sockaddr_in address{AF_INET, htons(target_), {htonl(INADDR_LOOPBACK)}, {}};
    if (connect(server.fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) return;
    pollfd ends[] = {{client, POLLIN, 0}, {server.fd, POLLIN, 0}};
    while (!stop.stop_requested()) {
      if (poll(ends, 2, 50) <= 0) continue;
      const int from = ends[0].revents != 0 ? 0 : 1;
      char bytes[4096];
      const ssize_t size = read(ends[from].fd, bytes, sizeof bytes);
      if (size <= 0 || send(ends[1 - from].fd, bytes, size, MSG_NOSIGNAL) != size) return;
    }
  }

  const uint16_t target_, port_ = free_port();
  const Millis delay_;
  const LoopbackSocket listener_{SOCK_STREAM, port_};
  std::jthread thread_;
};

}  // namespace quorate::test
