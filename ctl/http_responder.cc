#include "ctl/http_responder.h"

#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstring>
#include <memory>

#include "ctl/commands.h"

namespace quorate::ctl {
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

HttpResponder::HttpResponder(const std::string& ip, int port, Handler handler)
    : handler_(std::move(handler)) {
  if (ip == "0.0.0.0") listener_ = listen_at("::", port);
  if (listener_ < 0) listener_ = listen_at(ip, port);
  if (listener_ < 0)
    throw Failure(kError, "cannot listen at port " + std::to_string(port) + " of " + ip + ": " +
                              strerror(errno) + "; choose a free port, and an IP address of this machine");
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

HttpResponder::~HttpResponder() {
  thread_.request_stop();
  shutdown(listener_, SHUT_RDWR);  // interrupts accept4()
  thread_.join();
  close(listener_);
}

void HttpResponder::respond(int connection) const {
  pollfd readable{connection, POLLIN, 0};
  char buffer[4096];
  if (poll(&readable, 1, kRequestWaitMs) != 1) return;
  const ssize_t size = recv(connection, buffer, sizeof buffer, 0);
  if (size <= 0) return;
  std::string_view path(buffer, size);
  path.remove_prefix(path.find(' ') + 1);
  const auto [status, body] = handler_(path.substr(0, path.find_first_of(" ?")));
  const std::string response =
      "HTTP/1.1 " + std::to_string(status) +
      " \r\nConnection: close\r\nContent-Type: text/plain; version=0.0.4\r\nContent-Length: " +
      std::to_string(body.size()) + "\r\n\r\n" + body;
  send(connection, response.data(), response.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
}

}  // namespace quorate::ctl
