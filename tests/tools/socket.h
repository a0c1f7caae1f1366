// For tests that play a client or a server byte by byte.
#pragma once

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <string>
#include <utility>

#include "support/process.h"

namespace quorate::test {

// A blocking loopback socket whose calls give up after 30 s.
class Socket {
 public:
  explicit Socket(int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) : fd_(fd) {
    const timeval limit{30, 0};
    setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    setsockopt(fd_, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
  }
  Socket(Socket&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  ~Socket() { close(); }

  static Socket listen(uint16_t port, int backlog = 64) {
    Socket socket;
    const int on = 1;
    setsockopt(socket.fd_, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    const sockaddr_in at = loopback(port);
    EXPECT_EQ(bind(socket.fd_, reinterpret_cast<const sockaddr*>(&at), sizeof at), 0);
    EXPECT_EQ(::listen(socket.fd_, backlog), 0);
    return socket;
  }

  static Socket connect(uint16_t port) {
    Socket socket;
    const sockaddr_in at = loopback(port);
    EXPECT_EQ(::connect(socket.fd_, reinterpret_cast<const sockaddr*>(&at), sizeof at), 0);
    return socket;
  }

  Socket accept() const { return Socket(accept4(fd_, nullptr, nullptr, SOCK_CLOEXEC)); }
  void half_close() const { shutdown(fd_, SHUT_WR); }
  void close() {
    if (fd_ >= 0) ::close(std::exchange(fd_, -1));
  }
  void reset() {
    const linger at_once{1, 0};
    setsockopt(fd_, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
    close();
  }

  size_t send(std::string_view bytes, int flags = 0) const {
    return std::max<ssize_t>(::send(fd_, bytes.data(), bytes.size(), flags | MSG_NOSIGNAL), 0);
  }
  std::string receive(size_t size) const {
    std::string bytes(size, 0);
    bytes.resize(std::max<ssize_t>(recv(fd_, bytes.data(), size, MSG_WAITALL), 0));
    return bytes;
  }
  // Whether the next thing to arrive is the end of the stream.
  bool ends() const {
    char byte = 0;
    const ssize_t size = recv(fd_, &byte, 1, 0);
    return size == 0 || (size < 0 && errno == ECONNRESET);
  }
  bool is_ready(short event, Millis limit) const {
    pollfd entry{fd_, event, 0};
    return poll(&entry, 1, static_cast<int>(limit.count())) == 1;
  }

 private:
  static sockaddr_in loopback(uint16_t port) {
    sockaddr_in at{};
    at.sin_family = AF_INET;
    at.sin_port = htons(port);
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    return at;
  }

  int fd_;
};

}  // namespace quorate::test
