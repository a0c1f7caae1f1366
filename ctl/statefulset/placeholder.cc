#include "ctl/statefulset/placeholder.h"

#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstring>

#include "ctl/commands.h"
#include "ctl/statefulset/probes.h"

namespace quorate::ctl::statefulset {
namespace {

// Connections are served one at a time, so a silent one must not hold the others up for long.
constexpr int kRequestWaitMs = 500;

// The descriptor, or -1 with errno.
int listen_at(const std::string& ip, int port) {
  addrinfo hints{}, *found = nullptr;
  hints.ai_flags = AI_NUMERICHOST;
  hints.ai_socktype = SOCK_STREAM;
  if (getaddrinfo(ip.c_str(), std::to_string(port).c_str(), &hints, &found) != 0) {
    errno = EINVAL;
    return -1;
  }
  const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> address(found, freeaddrinfo);
  const int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return -1;
  const int on = 1, off = 0;
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (address->ai_family == AF_INET6) setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off);
  if (bind(fd, address->ai_addr, address->ai_addrlen) == 0 && listen(fd, SOMAXCONN) == 0) return fd;
  const int error = errno;
  close(fd);
  errno = error;
  return -1;
}

}  // namespace

Placeholder::Placeholder(const std::string& ip, int port, std::string state) : state_(std::move(state)) {
  if (ip == "0.0.0.0") listener_ = listen_at("::", port);
  if (listener_ < 0) listener_ = listen_at(ip, port);
  if (listener_ < 0)
    throw Failure(kError, "cannot listen at " + Pods::url(false, ip, port) + ": " + strerror(errno) +
                              "; check --listen-ip and --health-port");
  thread_ = std::jthread([this](const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      const int connection = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC);
      if (connection < 0) {
        poll(nullptr, 0, 10);
        continue;
      }
      respond(connection);
      close(connection);
    }
  });
}

Placeholder::~Placeholder() {
  thread_.request_stop();
  shutdown(listener_, SHUT_RDWR);  // interrupts accept4()
  thread_.join();
  close(listener_);
}

void Placeholder::respond(int connection) const {
  pollfd readable{connection, POLLIN, 0};
  char buffer[4096];
  if (poll(&readable, 1, kRequestWaitMs) != 1) return;
  const ssize_t size = recv(connection, buffer, sizeof buffer, 0);
  if (size <= 0) return;
  const std::string_view request(buffer, size);
  const bool is_ok =
      request.starts_with("GET /livez") || request.starts_with("GET " + std::string(kStatePath));
  const std::string response = std::string("HTTP/1.1 ") + (is_ok ? "200 OK" : "503 Service Unavailable") +
                               "\r\nConnection: close\r\nContent-Type: text/plain\r\nContent-Length: " +
                               std::to_string(state_.size()) + "\r\n\r\n" + state_;
  send(connection, response.data(), response.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
}

}  // namespace quorate::ctl::statefulset
