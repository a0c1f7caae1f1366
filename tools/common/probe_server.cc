#include "tools/common/probe_server.h"

#include <microhttpd.h>
#include <netdb.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <memory>
#include <stdexcept>

#include "tools/common/lazy_library.h"

namespace quorate::tools {
namespace {

// Half of the usual limit of 1,024 descriptors: the command needs some for its own work.
constexpr unsigned kMaxConnections = 512;
constexpr unsigned kIdleSeconds = 5;

MHD_Result on_request(void* handler, MHD_Connection* connection, const char* path, const char*, const char*,
                      const char*, size_t*, void**) {
  auto [status, body] = (*static_cast<ProbeServer::Handler*>(handler))(path);
  MHD_Response* response =
      QUORATE_MHD(create_response_from_buffer)(body.size(), body.data(), MHD_RESPMEM_MUST_COPY);
  if (response == nullptr) return MHD_NO;
  QUORATE_MHD(add_response_header)(response, "Content-Type", "text/plain; version=0.0.4");
  QUORATE_MHD(add_response_header)(response, "Connection", "close");
  const MHD_Result result = QUORATE_MHD(queue_response)(connection, status, response);
  QUORATE_MHD(destroy_response)(response);
  return result;
}

// -1 with errno if it fails. libmicrohttpd could make the socket, but does not say why it cannot.
int listen_at(const std::string& ip, int port) {
  addrinfo hints{}, *found = nullptr;
  hints.ai_flags = AI_NUMERICHOST;
  hints.ai_socktype = SOCK_STREAM;
  if (getaddrinfo(ip.c_str(), std::to_string(port).c_str(), &hints, &found) != 0) {
    errno = EINVAL;
    return -1;
  }
  const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> address(found, freeaddrinfo);
  const int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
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

ProbeServer::ProbeServer(const std::string& ip, int port, Handler handler) : handler_(std::move(handler)) {
  int fd = ip == "0.0.0.0" ? listen_at("::", port) : -1;
  if (fd < 0) fd = listen_at(ip, port);
  if (fd < 0)
    throw std::runtime_error("cannot listen at port " + std::to_string(port) + " of " + ip + ": " +
                             strerror(errno) + "; choose a free port, and an IP address of this machine");
  // The daemon closes the socket.
  daemon_ =
      QUORATE_MHD(start_daemon)(MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_ITC, 0, nullptr, nullptr, on_request,
                                &handler_,                                     //
                                MHD_OPTION_LISTEN_SOCKET, fd,                  //
                                MHD_OPTION_CONNECTION_LIMIT, kMaxConnections,  //
                                MHD_OPTION_CONNECTION_TIMEOUT, kIdleSeconds, MHD_OPTION_END);
  if (daemon_ == nullptr)
    throw std::runtime_error("cannot serve probes; raise the limits on threads and open files");
}

ProbeServer::~ProbeServer() { QUORATE_MHD(stop_daemon)(daemon_); }

}  // namespace quorate::tools
