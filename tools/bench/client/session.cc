#include "client/session.h"

#include <sys/epoll.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "client/proto.h"

namespace quorate::bench {
namespace {

struct BlockingCall final : Call {
  void on_message(std::string_view message, uint64_t) override { response = message; }
  void on_end(const std::string& why, uint64_t) override {
    error = why;
    ended = true;
  }
  std::string response, error;
  bool ended = false;
};

// epoll_pwait2 needs Linux 5.11. Without it, an open loop is paced in milliseconds.
int wait_for_events(int epoll, std::span<epoll_event> events, uint64_t ns) {
  thread_local bool precise = true;
  if (precise) {
    const timespec timeout{static_cast<time_t>(ns / kSecond), static_cast<long>(ns % kSecond)};
    // glibc 2.34 has no wrapper.
    const int count = static_cast<int>(
        syscall(SYS_epoll_pwait2, epoll, events.data(), events.size(), &timeout, nullptr, 0));
    if (count >= 0 || (errno != ENOSYS && errno != EPERM)) return count;
    precise = false;
  }
  return epoll_wait(epoll, events.data(), events.size(), (ns + kMillisecond - 1) / kMillisecond);
}

struct TimedOut : Failure {
  using Failure::Failure;
};

std::string describe_failure(const Endpoint& endpoint, const Failure& failure) {
  if (dynamic_cast<const SocketFailure*>(&failure) != nullptr) return failure.what();
  const bool timed_out = dynamic_cast<const TimedOut*>(&failure) != nullptr;
  return format("%s: %s", endpoint.name.c_str(),
                timed_out ? "no response; see --dial-timeout" : failure.what());
}

// Empty if the server refuses it. Some servers want a login for it, and a login may fail in a wrong cluster.
std::string member_list(const Target& target, const Endpoint& endpoint) {
  for (const std::string& user : {std::string(), target.user}) {
    Target probe = target;
    probe.endpoints = {endpoint};
    probe.user = user;
    probe.leader_only = false;
    probe.timeout = target.dial_timeout;
    try {
      return Session(probe).call(Method::kMemberList, "");
    } catch (const Refused&) {
      if (user == target.user) break;
    }
  }
  return "";
}

bool same_cluster(std::string_view list, std::string_view other) {
  const std::string_view header = bytes_of(list, 1), other_header = bytes_of(other, 1);
  if (number_of(header, 1) != number_of(other_header, 1)) return false;
  // Servers with the default name and peer URL all have the same ids, but not the same client URLs.
  return number_of(header, 2) != number_of(other_header, 2) || bytes_of(list, 2) == bytes_of(other, 2);
}

}  // namespace

std::vector<std::string> check_endpoints(Target& target) {
  if (target.endpoints.size() < 2) return {};
  std::vector<Endpoint> reachable;
  std::vector<std::string> warnings;
  std::string first_list, first_name, reasons;
  for (const Endpoint& endpoint : target.endpoints) {
    std::string list;
    try {
      list = member_list(target, endpoint);
    } catch (const Failure& failure) {
      const std::string reason = describe_failure(endpoint, failure);
      warnings.push_back("leaving out the endpoint " + reason);
      reasons.append("\n    ").append(reason);
      continue;
    }
    reachable.push_back(endpoint);
    if (first_list.empty()) {
      first_list = list;
      first_name = endpoint.name;
    } else if (!list.empty() && !same_cluster(first_list, list)) {
      throw Failure(format("%s and %s belong to different clusters; give --endpoints of one cluster",
                           first_name.c_str(), endpoint.name.c_str()));
    }
  }
  if (reachable.empty()) throw Failure("no endpoint answers:" + reasons);
  target.endpoints = std::move(reachable);
  return warnings;
}

Session::Session(Target target)
    : target_(std::move(target)),
      epoll_(new int(epoll_create1(EPOLL_CLOEXEC)),
             [](const int* fd) {
               close(*fd);
               delete fd;
             }),
      load_endpoints_(target_.endpoints) {
  if (*epoll_ < 0) throw Failure(format("epoll_create1: %s", strerror(errno)));
  if (!target_.user.empty()) {
    std::string login;
    append_bytes(login, 1, target_.user);
    append_bytes(login, 2, target_.password);
    const std::string response = call(target_.endpoints[0], Method::kAuthenticate, login);
    token_ = bytes_of(response, 2);
    if (token_.size() > 16000) throw Failure("the login token exceeds 16000 bytes");
  }
  if (target_.leader_only) load_endpoints_ = {find_leader()};
}

// Prefers a given endpoint, because the leader's advertised URL may not be reachable from here.
Endpoint Session::find_leader() {
  uint64_t leader = 0;
  for (const Endpoint& endpoint : target_.endpoints) {
    const std::string status = call(endpoint, Method::kStatus, "");
    leader = number_of(status, 4);
    if (leader != 0 && leader == number_of(bytes_of(status, 1), 2)) return endpoint;
  }
  const std::string members = call(target_.endpoints[0], Method::kMemberList, "");
  for (FieldReader reader(members); reader.next();) {
    if (reader.field == 2 && number_of(reader.bytes, 1) == leader && !bytes_of(reader.bytes, 4).empty())
      return {std::string(bytes_of(reader.bytes, 4)), false};
  }
  throw Failure("--target-leader: the cluster has no leader");
}

Connection& Session::connect() { return connect(load_endpoints_[next_endpoint_++ % load_endpoints_.size()]); }

Connection& Session::control() {
  if (control_ == nullptr) control_ = &connect(load_endpoints_[0]);
  return *control_;
}

Connection& Session::connect(const Endpoint& endpoint) {
  if (endpoint.tls && !tls_) tls_ = make_tls_context(target_.tls);
  const auto dial = target_.json ? connect_json : connect_grpc;
  Connection& connection = *connections_.emplace_back(dial(endpoint, tls_, token_, target_.dial_timeout));
  epoll_event event{EPOLLIN, {.ptr = &connection}};
  if (epoll_ctl(*epoll_, EPOLL_CTL_ADD, connection.fd(), &event) != 0)
    throw Failure(format("epoll_ctl: %s", strerror(errno)));
  flush(connection);
  return connection;
}

void Session::disconnect(Connection& connection) {
  epoll_ctl(*epoll_, EPOLL_CTL_DEL, connection.fd(), nullptr);
  std::erase_if(connections_, [&](const auto& owned) { return owned.get() == &connection; });
}

void Session::flush(Connection& connection) {
  const bool blocked = !connection.flush();
  if (blocked == connection.awaits_writable) return;
  connection.awaits_writable = blocked;
  epoll_event event{EPOLLIN | (blocked ? EPOLLOUT : 0u), {.ptr = &connection}};
  epoll_ctl(*epoll_, EPOLL_CTL_MOD, connection.fd(), &event);
}

void Session::poll(uint64_t deadline) {
  throw_if_interrupted();
  const uint64_t now = now_ns();
  epoll_event events[256];
  const int count =
      wait_for_events(*epoll_, events, deadline > now ? std::min(deadline - now, kSecond / 10) : 0);
  if (count < 0 && errno != EINTR) throw Failure(format("epoll_wait: %s", strerror(errno)));
  for (int i = 0; i < count; ++i) {
    Connection& connection = *static_cast<Connection*>(events[i].data.ptr);
    if (events[i].events & ~EPOLLOUT) connection.receive();
    flush(connection);
  }
}

void Session::poll_until(const char* what, const std::function<bool()>& condition) {
  for (const uint64_t deadline = now_ns() + target_.timeout; !condition(); poll(deadline)) {
    if (now_ns() > deadline)
      throw TimedOut(format("waited %g s for %s; see --timeout", to_seconds(target_.timeout), what));
  }
}

std::string Session::call(const Endpoint& endpoint, Method method, const std::string& request) {
  Connection& connection = connect(endpoint);
  std::string response = call(connection, method, request);
  disconnect(connection);
  return response;
}

std::string Session::call(Connection& connection, Method method, const std::string& request) {
  BlockingCall call;
  call.method = method;
  connection.start(call, {&request, 1});
  flush(connection);
  poll_until("a response", [&] { return call.ended; });
  if (!call.error.empty()) throw Refused(call.error);
  return call.response;
}

}  // namespace quorate::bench
