// The client's event loop and its connections to one cluster.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base.h"
#include "client/connection.h"

namespace quorate::bench {

struct Target {
  std::vector<Endpoint> endpoints;
  TlsOptions tls;
  std::string user, password;
  bool json = false;
  bool leader_only = false;
  uint64_t dial_timeout = 5 * kSecond;
  uint64_t timeout = 30 * kSecond;  // without any response
};

// The server responded to a blocking call with an error.
struct Refused : Failure {
  using Failure::Failure;
};

// Contacts each of several endpoints, removes those that do not respond and returns a warning for each.
// Throws Failure if none responds, or if they belong to different clusters.
std::vector<std::string> check_endpoints(Target& target);

// After a Failure, a session must be destroyed: its connections may refer to calls that are gone.
class Session {
 public:
  // Logs in and finds the leader, if the target asks for it.
  explicit Session(Target target);

  const Target& target() const { return target_; }

  // A new connection to the next endpoint. It lives until disconnect(), or as long as the session.
  Connection& connect();
  void disconnect(Connection& connection);
  void flush(Connection& connection);
  // Handles the connections that are ready, waiting at most until `deadline`.
  void poll(uint64_t deadline);
  // Throws Failure after the target's timeout.
  void poll_until(const char* what, const std::function<bool()>& condition);

  // One blocking call, on a connection apart from the load. Throws Failure if it fails.
  std::string call(Method method, const std::string& request) { return call(control(), method, request); }
  std::string call(const Endpoint& endpoint, Method method, const std::string& request);
  Connection& control();

 private:
  Connection& connect(const Endpoint& endpoint);
  std::string call(Connection& connection, Method method, const std::string& request);
  Endpoint find_leader();

  Target target_;
  TlsContext tls_;
  std::string token_;
  std::shared_ptr<int> epoll_;
  std::vector<std::unique_ptr<Connection>> connections_;
  std::vector<Endpoint> load_endpoints_;
  size_t next_endpoint_ = 0;
  Connection* control_ = nullptr;
};

}  // namespace quorate::bench
