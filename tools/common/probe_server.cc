#include "tools/common/probe_server.h"

#include <microhttpd.h>
#include <netdb.h>

#include <cerrno>
#include <cstring>
#include <memory>
#include <stdexcept>

namespace quorate::tools {
namespace {

// Half of the usual limit of 1,024 descriptors: the command needs some for its own work.
constexpr unsigned kMaxConnections = 512;
constexpr unsigned kIdleSeconds = 5;

MHD_Result on_request(void* handler, MHD_Connection* connection, const char* path, const char*, const char*,
                      const char*, size_t*, void**) {
  auto [status, body] = (*static_cast<ProbeServer::Handler*>(handler))(path);
  MHD_Response* response = MHD_create_response_from_buffer(body.size(), body.data(), MHD_RESPMEM_MUST_COPY);
  if (response == nullptr) return MHD_NO;
  MHD_add_response_header(response, "Content-Type", "text/plain; version=0.0.4");
  MHD_add_response_header(response, "Connection", "close");
  const MHD_Result result = MHD_queue_response(connection, status, response);
  MHD_destroy_response(response);
  return result;
}

// Null with errno if it fails.
MHD_Daemon* start_daemon(const std::string& ip, int port, ProbeServer::Handler* handler) {
  addrinfo hints{}, *found = nullptr;
  hints.ai_flags = AI_NUMERICHOST;
  hints.ai_socktype = SOCK_STREAM;
  if (getaddrinfo(ip.c_str(), std::to_string(port).c_str(), &hints, &found) != 0) {
    errno = EINVAL;
    return nullptr;
  }
  const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> address(found, freeaddrinfo);
  unsigned flags = MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_ITC;
  if (address->ai_family == AF_INET6) flags |= MHD_USE_DUAL_STACK;
  return MHD_start_daemon(flags, port, nullptr, nullptr, on_request, handler,  //
                          MHD_OPTION_SOCK_ADDR, address->ai_addr,              //
                          MHD_OPTION_CONNECTION_LIMIT, kMaxConnections,        //
                          MHD_OPTION_CONNECTION_TIMEOUT, kIdleSeconds, MHD_OPTION_END);
}

}  // namespace

ProbeServer::ProbeServer(const std::string& ip, int port, Handler handler) : handler_(std::move(handler)) {
  if (ip == "0.0.0.0") daemon_ = start_daemon("::", port, &handler_);
  if (daemon_ == nullptr) daemon_ = start_daemon(ip, port, &handler_);
  if (daemon_ == nullptr)
    throw std::runtime_error("cannot listen at port " + std::to_string(port) + " of " + ip + ": " +
                             strerror(errno) + "; choose a free port, and an IP address of this machine");
}

ProbeServer::~ProbeServer() { MHD_stop_daemon(daemon_); }

}  // namespace quorate::tools
