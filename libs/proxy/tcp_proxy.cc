#include "libs/proxy/tcp_proxy.h"

#include <ifaddrs.h>
#include <netinet/tcp.h>

#include <algorithm>
#include <array>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/write.hpp>
#include <cstring>
#include <functional>
#include <utility>

#include "libs/io/address/address.h"
#include "libs/io/base/descriptors.h"
#include "libs/io/log/log.h"
#include "libs/io/net/net_log.h"
#include "libs/io/net/resolver.h"

// Asio returns the error that it has also stored in the argument.
// NOLINTBEGIN(bugprone-unused-return-value)

namespace quorate::host {
namespace {

namespace asio = boost::asio;
using asio::ip::tcp;
using boost::system::error_code;
using plugin::Code;
using plugin::LogLevel;
using plugin::Status;

constexpr size_t kBufferBytes = 32 << 10;
// For the standard streams, the log, the loop, the listener, and a client that is being refused.
constexpr uint64_t kReservedDescriptors = 24;
constexpr std::chrono::milliseconds kAcceptRetry(100);
constexpr char kOwnAddress[] = "it is the gateway's own address";

tcp::endpoint to_endpoint(const sockaddr* address) {
  tcp::endpoint endpoint;
  std::memcpy(endpoint.data(), address,
              address->sa_family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6));
  const asio::ip::address ip = endpoint.address();
  if (ip.is_v6() && ip.to_v6().is_v4_mapped())
    endpoint.address(asio::ip::make_address_v4(asio::ip::v4_mapped, ip.to_v6()));
  return endpoint;
}

std::string to_text(const tcp::endpoint& endpoint) {
  SocketAddress address;
  std::memcpy(address.raw(), endpoint.data(), endpoint.size());
  return address.text();
}

bool is_local(const asio::ip::address& ip) {
  if (ip.is_loopback()) return true;
  ifaddrs* interfaces = nullptr;
  if (getifaddrs(&interfaces) != 0) return false;
  bool found = false;
  for (const ifaddrs* i = interfaces; i != nullptr && !found; i = i->ifa_next) {
    const bool is_ip =
        i->ifa_addr != nullptr && (i->ifa_addr->sa_family == AF_INET || i->ifa_addr->sa_family == AF_INET6);
    found = is_ip && to_endpoint(i->ifa_addr).address() == ip;
  }
  freeifaddrs(interfaces);
  return found;
}

// Whether a connection to `target` would arrive at `listener`.
bool reaches(const tcp::endpoint& target, const tcp::endpoint& listener) {
  if (target.port() != listener.port()) return false;
  asio::ip::address ip = target.address();
  if (ip.is_unspecified())  // Linux connects to the loopback address instead
    ip = ip.is_v4() ? asio::ip::address(asio::ip::address_v4::loopback()) : asio::ip::address_v6::loopback();
  return listener.address().is_unspecified() ? is_local(ip) : ip == listener.address();
}

// Keep-alive probes end an idle connection 30 s after its peer has vanished. All of this is optional.
void tune(tcp::socket& socket) {
  error_code ignored;
  socket.set_option(tcp::no_delay(true), ignored);
  socket.set_option(tcp::socket::keep_alive(true), ignored);
  for (const auto& [option, value] : {std::pair{TCP_KEEPIDLE, 15}, {TCP_KEEPINTVL, 5}, {TCP_KEEPCNT, 3}})
    setsockopt(socket.native_handle(), IPPROTO_TCP, option, &value, sizeof value);
}

// A client's connection and the one to its member. It lives as long as an operation on it is pending.
class Tunnel : public std::enable_shared_from_this<Tunnel> {
 public:
  Tunnel(tcp::socket client, std::shared_ptr<uint64_t> count)
      : client_(std::move(client)), member_(client_.get_executor()), count_(std::move(count)) {
    ++*count_;
  }
  ~Tunnel() { --*count_; }

  void start(tcp::socket member) {
    member_ = std::move(member);
    tune(client_);
    tune(member_);
    copy(client_, member_, requests_);
    copy(member_, client_, responses_);
  }

 private:
  using Buffer = std::array<char, kBufferBytes>;

  // Reads again only when the last bytes are written, so a slow reader slows the writer down.
  void copy(tcp::socket& from, tcp::socket& to, Buffer& buffer) {
    auto on_read = [self = shared_from_this(), &from, &to, &buffer](const error_code& error, size_t size) {
      error_code ignored;
      if (error == asio::error::eof) {
        to.shutdown(tcp::socket::shutdown_send, ignored);  // the other direction stays open
      } else if (error) {
        from.close(ignored);
        to.close(ignored);
      } else {
        // After a failed write, the other direction still delivers what `to` sent before it closed.
        asio::async_write(to, asio::buffer(buffer, size),
                          [self, &from, &to, &buffer](const error_code& write_error, size_t) {
                            if (!write_error) self->copy(from, to, buffer);
                          });
      }
    };
    from.async_read_some(asio::buffer(buffer), std::move(on_read));
  }

  tcp::socket client_;
  tcp::socket member_;
  const std::shared_ptr<uint64_t> count_;  // shared, because a tunnel may outlive the proxy
  Buffer requests_;
  Buffer responses_;
};

struct DialResult {
  tcp::socket socket;  // closed: the dial failed
  std::string error;
  bool is_local_failure = false;  // says nothing about the member
};

// One attempt to connect to an endpoint: the name lookup, then each address in turn.
class Dial : public std::enable_shared_from_this<Dial> {
 public:
  using Done = std::function<void(DialResult)>;

  Dial(asio::io_context& context, tcp::endpoint listener, std::chrono::nanoseconds timeout, Done done)
      : result_{tcp::socket(context), {}},
        timer_(context),
        listener_(std::move(listener)),
        timeout_(timeout),
        done_(std::move(done)) {}

  void start(Resolver* resolver, const std::string& endpoint, std::chrono::nanoseconds lookup_timeout) {
    if (!needs_lookup(endpoint)) {
      std::vector<SocketAddress> addresses;
      const Status status = resolve(endpoint, false, &addresses);
      return on_resolved(status, addresses);
    }
    const uint64_t step = begin_step(lookup_timeout, "the name lookup timed out");
    resolver->resolve(endpoint, [weak = weak_from_this(), step](const Status& status, const auto& addresses) {
      if (auto self = weak.lock(); self && self->step_ == step) self->on_resolved(status, addresses);
    });
  }

 private:
  // A step ends by its result or by its timeout, whichever comes first; the other finds a later step.
  uint64_t begin_step(std::chrono::nanoseconds timeout, const char* timeout_error) {
    timer_.expires_after(timeout);
    timer_.async_wait([self = shared_from_this(), step = ++step_, timeout_error](const error_code&) {
      if (self->step_ == step) self->try_next(timeout_error);
    });
    return step_;
  }

  void on_resolved(const Status& status, const std::vector<SocketAddress>& addresses) {
    for (const SocketAddress& address : addresses) addresses_.push_back(to_endpoint(address.raw()));
    try_next(status.text());
  }

  void try_next(std::string last_error) {
    result_.error = std::move(last_error);
    error_code ignored;
    result_.socket.close(ignored);
    if (next_ == addresses_.size()) return finish();
    const tcp::endpoint& address = addresses_[next_++];
    if (reaches(address, listener_)) return try_next(kOwnAddress);  // the name has changed since the start
    const uint64_t step = begin_step(timeout_, "the connection attempt timed out");
    result_.socket.async_connect(address, [self = shared_from_this(), step](const error_code& error) {
      if (self->step_ != step) return;
      if (!error) return self->finish();
      self->result_.is_local_failure = error.value() == EMFILE || error.value() == ENFILE;
      self->try_next(error.message());
    });
  }

  void finish() {
    ++step_;
    timer_.cancel();
    std::exchange(done_, nullptr)(std::move(result_));
  }

  DialResult result_;
  asio::steady_timer timer_;
  const tcp::endpoint listener_;
  const std::chrono::nanoseconds timeout_;
  Done done_;
  std::vector<tcp::endpoint> addresses_;
  size_t next_ = 0;
  uint64_t step_ = 0;
};

}  // namespace

class TcpProxy::Impl {
 public:
  Impl(AsioExecutor* loop, plugin::Log* log, TcpProxyOptions options)
      : loop_(loop),
        log_(log),
        options_(std::move(options)),
        limited_log_(log),
        resolver_(loop),
        acceptor_(loop->context()),
        accept_timer_(loop->context()),
        probe_timer_(loop->context()) {
    for (const std::string& endpoint : options_.endpoints) members_.push_back({endpoint});
    const uint64_t limit = raise_open_file_limit();
    const uint64_t reserve = kReservedDescriptors + 2 * members_.size();  // a probe and a lookup each
    max_clients_ = std::max<uint64_t>((limit - std::min(limit, reserve)) / 2, 1);
  }

  Status start() {
    if (Status status = listen(); !status.ok()) return status;
    if (Status status = check_endpoints(); !status.ok()) return status;
    accept();
    schedule_probes();
    std::string endpoints;
    for (const Member& member : members_)
      endpoints.append(endpoints.empty() ? "" : ",").append(member.address);
    log(LogLevel::kInfo, "ready to proxy client requests",
        {{"listen-addr", to_text(listener_)},
         {"endpoints", endpoints},
         {"max-clients", std::to_string(max_clients_)}});
    return {};
  }

 private:
  struct Member {
    std::string address;
    bool active = true;
    bool probing = false;
  };

  void log(LogLevel level, std::string_view message,
           const std::vector<std::pair<std::string, std::string>>& fields) {
    const std::string json = json_fields(fields);
    log_->write(level, {message.data(), message.size()}, {json.data(), json.size()});
  }

  // For what every client can cause.
  void log_limited(std::string_view message, std::string_view remote, std::string_view error) {
    limited_log_.write(CauseLog::Cause::kAccept, loop_->clock().monotonic_ns(), message, remote, error);
  }

  Status listen() {
    std::vector<SocketAddress> addresses;
    if (Status status = resolve(options_.listen_address, true, &addresses); !status.ok())
      return Status(status.code(), std::string("--listen-addr: ") + status.text());
    error_code error;
    for (const SocketAddress& address : addresses) {
      const tcp::endpoint endpoint = to_endpoint(address.raw());
      error_code ignored;
      acceptor_.close(ignored);
      if (acceptor_.open(endpoint.protocol(), error)) continue;
      acceptor_.set_option(tcp::acceptor::reuse_address(true), ignored);
      if (endpoint.address().is_v6()) acceptor_.set_option(asio::ip::v6_only(false), ignored);
      if (!acceptor_.bind(endpoint, error)) acceptor_.listen(tcp::acceptor::max_listen_connections, error);
      if (!error) listener_ = acceptor_.local_endpoint(error);
      if (!error) return {};
      if (error == asio::error::address_in_use) break;  // on another address, clients would miss the gateway
    }
    return Status(Code::kIo, "--listen-addr: " + options_.listen_address + ": bind: " + error.message());
  }

  // The name of a member that is down may not resolve, so one endpoint that does is enough.
  Status check_endpoints() {
    std::vector<std::pair<Member*, std::string>> unresolved;
    for (Member& member : members_) {
      std::vector<SocketAddress> addresses;
      if (Status status = resolve(member.address, false, &addresses); !status.ok())
        unresolved.emplace_back(&member, status.text());
      for (const SocketAddress& address : addresses)
        if (reaches(to_endpoint(address.raw()), listener_))
          return Status(Code::kInvalid, "--endpoints: " + member.address + ": " + kOwnAddress +
                                            "; list the client addresses of the members");
    }
    if (!unresolved.empty() && unresolved.size() == members_.size())
      return Status(Code::kNotFound, "--endpoints: " + unresolved.front().second + "; check the host name");
    for (const auto& [member, error] : unresolved) set_active(member, false, error);
    return {};
  }

  void accept() {
    acceptor_.async_accept([this](const error_code& error, tcp::socket client) {
      if (!error) {
        admit(std::move(client));
        return accept();
      }
      // The connection stays in the backlog, so trying again at once would spin.
      log_limited("failed to accept a connection; retrying", {}, error.message());
      accept_timer_.expires_after(kAcceptRetry);
      accept_timer_.async_wait([this](const error_code&) { accept(); });
    });
  }

  void admit(tcp::socket client) {
    error_code ignored;
    const std::string remote = to_text(client.remote_endpoint(ignored));
    if (*clients_ >= max_clients_)
      return log_limited("refused a client", remote,
                         "too many connections; raise the limit of open files (ulimit -n, LimitNOFILE=)");
    route(std::make_shared<Tunnel>(std::move(client), clients_), remote, std::vector<bool>(members_.size()));
  }

  // The next member in turn that was not tried, active ones first; members_.size() if there is none.
  size_t pick(const std::vector<bool>& tried) {
    for (const bool active : {true, false}) {
      for (size_t n = 0; n < members_.size(); ++n) {
        const size_t index = (next_member_ + n) % members_.size();
        if (tried[index] || members_[index].active != active) continue;
        next_member_ = index + 1;
        return index;
      }
    }
    return members_.size();
  }

  // Nothing is read from the client before a member has accepted, so trying another member repeats nothing.
  void route(const std::shared_ptr<Tunnel>& tunnel, const std::string& remote, std::vector<bool> tried) {
    const size_t index = pick(tried);
    if (index == members_.size()) return log_limited("refused a client", remote, "no endpoint is reachable");
    tried[index] = true;
    const bool is_last = std::ranges::count(tried, false) == 0;
    dial(&members_[index], is_last, [this, tunnel, remote, tried = std::move(tried)](DialResult result) {
      if (result.socket.is_open()) return tunnel->start(std::move(result.socket));
      if (result.is_local_failure) return log_limited("refused a client", remote, result.error);
      route(tunnel, remote, tried);
    });
  }

  // Every dial, for a client or as a probe, updates the member's state. With `is_last` no other member is
  // left to try, so a slow name server is worth waiting for.
  void dial(Member* member, bool is_last, Dial::Done done) {
    const std::chrono::nanoseconds min_lookup = std::chrono::seconds(is_last ? 30 : 0);
    auto on_done = [this, member, done = std::move(done)](DialResult result) {
      if (result.socket.is_open() || !result.is_local_failure)
        set_active(member, result.socket.is_open(), result.error);
      done(std::move(result));
    };
    std::make_shared<Dial>(loop_->context(), listener_, options_.dial_timeout, std::move(on_done))
        ->start(&resolver_, member->address, std::max(min_lookup, options_.dial_timeout));
  }

  void set_active(Member* member, bool active, const std::string& error) {
    if (std::exchange(member->active, active) == active) return;
    if (active) return log(LogLevel::kInfo, "activated endpoint", {{"address", member->address}});
    log(LogLevel::kWarn, "deactivated endpoint", {{"address", member->address}, {"error", error}});
  }

  void schedule_probes() {
    probe_timer_.expires_after(options_.retry_delay);
    probe_timer_.async_wait([this](const error_code&) {
      for (Member& member : members_) {
        if (member.active || std::exchange(member.probing, true)) continue;
        dial(&member, true, [&member](const DialResult&) { member.probing = false; });
      }
      schedule_probes();
    });
  }

  AsioExecutor* const loop_;
  plugin::Log* const log_;
  const TcpProxyOptions options_;
  CauseLog limited_log_;
  Resolver resolver_;
  tcp::acceptor acceptor_;
  tcp::endpoint listener_;
  asio::steady_timer accept_timer_;
  asio::steady_timer probe_timer_;
  std::vector<Member> members_;  // never resized after construction
  size_t next_member_ = 0;
  const std::shared_ptr<uint64_t> clients_ = std::make_shared<uint64_t>(0);
  uint64_t max_clients_ = 0;
};

TcpProxy::TcpProxy(AsioExecutor* loop, plugin::Log* log, TcpProxyOptions options)
    : impl_(std::make_unique<Impl>(loop, log, std::move(options))) {}

TcpProxy::~TcpProxy() = default;

Status TcpProxy::start() { return impl_->start(); }

}  // namespace quorate::host

// NOLINTEND(bugprone-unused-return-value)
