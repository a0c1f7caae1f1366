#include "libs/io/net/net.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/basic_socket_acceptor.hpp>
#include <boost/asio/generic/stream_protocol.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <cerrno>
#include <cstring>

#include "libs/io/base/descriptors.h"
#include "libs/io/net/connection.h"
#include "libs/io/net/dialling.h"
#include "libs/io/net/io/io_threads.h"
#include "libs/io/net/resolver.h"

namespace quorate::host {
namespace {

namespace asio = boost::asio;
using boost::system::error_code;
using Protocol = asio::generic::stream_protocol;
using plugin::Code;
using plugin::Status;

constexpr uint64_t kBackOff = 100'000'000;  // after the system ran out of descriptors or memory
constexpr int kAcceptsPerTurn = 64;
// Connections that are accepted however many clients there are. They come out of the reserve.
constexpr uint64_t kGuaranteedPeers = 64, kGuaranteedMetrics = 8;

// Peer and metrics connections that count against the clients' limit.
uint64_t beyond_guarantees(const Hub& hub) {
  return hub.peers - std::min(hub.peers, kGuaranteedPeers) + hub.metrics -
         std::min(hub.metrics, kGuaranteedMetrics);
}

Protocol::endpoint endpoint_of(const SocketAddress& a) { return Protocol::endpoint(a.raw(), a.size); }

SocketAddress address_of(const Protocol::endpoint& e) {
  SocketAddress a;
  a.size = static_cast<socklen_t>(std::min(e.size(), sizeof a.storage));
  std::memcpy(&a.storage, e.data(), a.size);
  return a;
}

Status listen_error(const std::string& address, const char* what, const error_code& e) {
  Code code = e == asio::error::address_in_use ? Code::kBusy : Code::kIo;
  return Status(code, "listen " + address + ": " + what + ": " + e.message());
}

// Whether the file is a socket that nobody listens on any more.
bool is_stale_socket(const SocketAddress& a) {
  struct stat st {};
  if (lstat(a.path().c_str(), &st) != 0 || !S_ISSOCK(st.st_mode)) return false;
  int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return false;
  bool refused = ::connect(fd, a.raw(), a.size) != 0 && errno == ECONNREFUSED;
  ::close(fd);
  return refused;
}

}  // namespace

// ---- Listening
// --------------------------------------------------------------------------------------------------

class Listener : public std::enable_shared_from_this<Listener> {
 public:
  Listener(Hub* hub, const ListenOptions& options, uint64_t max_connections)
      : hub_(hub),
        options_(std::make_shared<ListenOptions>(options)),
        max_connections_(max_connections),
        acceptor_(hub->executor->context()) {}
  ~Listener() { stop(); }

  Status open(const SocketAddress& address, std::string* bound) {
    error_code e;
    acceptor_.open(Protocol(address.family(), 0), e);
    if (e) return listen_error(options_->address, "socket", e);
    fcntl(acceptor_.native_handle(), F_SETFD, FD_CLOEXEC);
    if (address.family() == AF_INET6) acceptor_.set_option(asio::ip::v6_only(false), e);
    if (!address.is_unix()) {
      int on = 1;
      if (options_->reuse_address) acceptor_.set_option(asio::socket_base::reuse_address(true), e);
      if (options_->reuse_port)
        setsockopt(acceptor_.native_handle(), SOL_SOCKET, SO_REUSEPORT, &on, sizeof on);
    }
    acceptor_.bind(endpoint_of(address), e);
    if (e == asio::error::address_in_use && address.is_unix() && is_stale_socket(address)) {
      unlink(address.path().c_str());
      acceptor_.bind(endpoint_of(address), e);
    }
    if (e) return listen_error(options_->address, "bind", e);
    acceptor_.listen(SOMAXCONN, e);
    if (e) return listen_error(options_->address, "listen", e);
    acceptor_.native_non_blocking(true, e);
    if (e) return listen_error(options_->address, "socket", e);
    local_ = address_of(acceptor_.local_endpoint(e));
    if (address.is_unix() && stat(address.path().c_str(), &file_) == 0) path_ = address.path();
    if (bound != nullptr) *bound = local_.text();
    reserve_ = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
    held_ = options_->held;
    if (!held_) wait();
    return {};
  }

  void admit() {
    if (std::exchange(held_, false) && acceptor_.is_open()) wait();
  }

  void stop() {
    error_code ignored;
    acceptor_.close(ignored);
    hub_->executor->cancel(std::exchange(timer_, 0));
    if (reserve_ >= 0) ::close(std::exchange(reserve_, -1));
    struct stat now {};
    if (!path_.empty() && lstat(path_.c_str(), &now) == 0 && now.st_ino == file_.st_ino &&
        now.st_dev == file_.st_dev)
      unlink(path_.c_str());
    path_.clear();
  }

  plugin::ListenerRole role() const { return options_->role; }
  const std::shared_ptr<const ListenOptions>& options() const { return options_; }

  // A connection is gone: if this listener waits for room, it need not wait longer.
  void retry() {
    if (!paused_ || !acceptor_.is_open()) return;
    hub_->executor->cancel(std::exchange(timer_, 0));
    paused_ = false;
    wait();
  }

 private:
  void wait() {
    acceptor_.async_wait(asio::socket_base::wait_read, [self = weak_from_this()](const error_code& e) {
      if (auto listener = self.lock(); listener && !e) listener->accept();
    });
  }

  // The address that this caller met, where the listener's own is a wildcard.
  SocketAddress local_of(int fd) const {
    SocketAddress a;
    a.size = sizeof a.storage;
    return local_.is_unix() || getsockname(fd, a.raw(), &a.size) != 0 ? local_ : a;
  }

  bool is_full() const {
    if (role() == plugin::ListenerRole::kPeer && hub_->peers < kGuaranteedPeers) return false;
    if (role() == plugin::ListenerRole::kMetrics && hub_->metrics < kGuaranteedMetrics) return false;
    return hub_->clients + beyond_guarantees(*hub_) >= max_connections_;
  }

  void accept() {
    for (int i = 0; i < kAcceptsPerTurn; ++i) {
      if (is_full()) {
        paused_ = true;  // until retry()
        hub_->log.write(CauseLog::Cause::kAccept, hub_->now_ns(),
                        "connection limit reached; new connections wait", local_.text(),
                        "the limit is " + std::to_string(max_connections_) +
                            "; raise the hard limit on open files (LimitNOFILE=, ulimit -Hn)");
        return;
      }
      SocketAddress remote;
      remote.size = sizeof remote.storage;
      int fd = accept4(acceptor_.native_handle(), remote.raw(), &remote.size, SOCK_NONBLOCK | SOCK_CLOEXEC);
      if (fd >= 0) {
        plugin::make<SocketConnection>(hub_, fd, options_, local_of(fd), remote)->accept();
      } else if (errno == EAGAIN) {
        break;
      } else if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
        return back_off(errno);
      }  // anything else concerns that one connection
    }
    wait();
  }

  // Lets one caller know at once by closing it with the descriptor kept for this, then waits a little: a
  // listener that tried again at once would turn the loop into a spinning one.
  void back_off(int error) {
    hub_->log.write(CauseLog::Cause::kAccept, hub_->now_ns(), "cannot accept connections; retrying",
                    local_.text(), std::strerror(error));
    if (reserve_ >= 0) {
      ::close(reserve_);
      int fd = accept4(acceptor_.native_handle(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
      if (fd >= 0) ::close(fd);
    }
    reserve_ = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
    paused_ = true;
    timer_ = hub_->executor->at(hub_->now_ns() + kBackOff, [this] {
      timer_ = 0;
      retry();
    });
  }

  Hub* const hub_;
  const std::shared_ptr<const ListenOptions> options_;
  const uint64_t max_connections_;
  asio::basic_socket_acceptor<Protocol> acceptor_;
  SocketAddress local_;
  std::string path_;  // of the unix socket's file, which is ours
  struct stat file_ {};
  int reserve_ = -1;
  bool held_ = false;
  bool paused_ = false;
  TimerId timer_ = 0;
};

Status check_channel(const ListenOptions& options) {
  if (options.channel == nullptr) return {};
  plugin::ConnectionInfo info;
  info.role = options.role;
  info.limits = &options.limits;
  plugin::Ref<plugin::Filter> filter;
  const Status status = options.channel->secure(info, plugin::Side::kServer, {}, {}, filter.out());
  return status.ok() && !filter ? Status(Code::kInvalid, kNoFilter) : status;
}

// ---- Net
// ----------------------------------------------------------------------------------------------------------

struct Net::Impl {
  std::shared_ptr<Hub> hub;
  std::unique_ptr<Resolver> resolver;
  uint64_t max_connections;
  std::vector<std::shared_ptr<Listener>> listeners;
  std::vector<std::shared_ptr<Dialling>> dialling;
  Task drained;

  void dial(const DialOptions& options, Offer offer, Connected connected, Closed closed) {
    auto attempt = std::make_shared<Dialling>(hub, resolver.get(), options, std::move(offer),
                                              std::move(connected), std::move(closed));
    attempt->on_end = [this](Dialling* d) {
      std::erase_if(dialling, [d](const auto& p) { return p.get() == d; });
    };
    dialling.push_back(attempt);
    attempt->start();
  }

  void on_removed() {
    for (auto& l : listeners) l->retry();
    if (drained && hub->all.empty()) hub->executor->post(std::exchange(drained, nullptr));
  }
};

Net::Net(AsioExecutor* executor, plugin::CallHandler* handler, const NetOptions& options)
    : impl_(std::make_unique<Impl>()) {
  impl_->hub = std::make_shared<Hub>(executor, handler, options);
  impl_->resolver = std::make_unique<Resolver>(executor, options.lookup);
  impl_->max_connections = options.max_connections != 0
                               ? options.max_connections
                               : plan_descriptors(open_file_limit(), kDefaultEngineFiles).max_clients;
  impl_->hub->on_removed = [impl = impl_.get()] { impl->on_removed(); };
  impl_->hub->start();
}

Net::~Net() {
  stop_listening();
  impl_->drained = nullptr;
  close_all();
  impl_->hub->on_removed = nullptr;
  impl_->hub->stop();
}

void Net::serve(plugin::CallHandler* handler) { impl_->hub->handler = handler; }

Status check_listener(const ListenOptions& options) {
  if (options.transports.empty())
    return Status(Code::kInvalid, "listen " + options.address +
                                      ": no transport in plugins.toml serves this listener; HTTP needs a "
                                      "[[transport]] with plugin = \"transport-http\"");
  if (Status s = check_channel(options); !s.ok())
    return Status(s.code(), "listen " + options.address + ": " + s.text());
  return {};
}

Status Net::listen(const ListenOptions& options, std::string* bound) {
  if (Status s = check_listener(options); !s.ok()) return s;
  std::vector<SocketAddress> addresses;
  Status status = resolve(options.address, true, &addresses);
  if (!status.ok()) return status;
  Status first;
  for (const SocketAddress& a : addresses) {
    auto listener = std::make_shared<Listener>(impl_->hub.get(), options, impl_->max_connections);
    status = listener->open(a, bound);
    if (status.ok()) {
      impl_->listeners.push_back(std::move(listener));
      return {};
    }
    if (first.ok()) first = status;
  }
  return first;
}

void Net::admit() {
  for (auto& l : impl_->listeners) l->admit();
}

void Net::dial(const DialOptions& options, Connected connected, Closed closed) {
  impl_->dial(options, {}, std::move(connected), std::move(closed));
}

void Net::offer(const DialOptions& options, uint64_t self, Closed over) {
  for (auto& l : impl_->listeners) {
    if (l->role() != plugin::ListenerRole::kPeer) continue;
    auto shared = std::make_shared<Closed>(std::move(over));
    const auto once = [shared](const Status& status) {
      if (*shared) std::exchange(*shared, nullptr)(status);
    };
    return impl_->dial(
        options, {self, l->options()},
        [once](const Status& status, plugin::ClientSession*) {
          if (!status.ok()) once(status);
        },
        once);
  }
  impl_->hub->executor->post(
      [over = std::move(over)]() mutable { over(Status(Code::kRetryable, "no peer listener is open")); });
}

bool Net::is_offered(uint64_t member) const { return impl_->hub->offers.find(member) != nullptr; }

void Net::take(uint64_t member, const DialOptions& options, Connected connected, Closed closed) {
  impl_->hub->executor->post([hub = impl_->hub, member, options, connected = std::move(connected),
                              closed = std::move(closed)]() mutable {
    SocketConnection* const offered = hub->offers.find(member);
    if (offered == nullptr)
      return connected(Status(Code::kRetryable, "the offered connection was closed"), nullptr);
    plugin::ClientSession* session = nullptr;
    const Status status = offered->take(options, std::move(closed), &session);
    connected(status, session);
  });
}

void Net::stop_listening() {
  for (auto& l : impl_->listeners) l->stop();
  impl_->listeners.clear();
}

void Net::stop_listening(plugin::ListenerRole role) {
  std::erase_if(impl_->listeners, [role](const auto& l) {
    if (l->role() != role) return false;
    l->stop();
    return true;
  });
}

bool Net::dismiss_clients() {
  const std::vector<SocketConnection*> now = impl_->hub->all;
  for (SocketConnection* c : now) {
    if (c->is_client()) c->drain();
  }
  return impl_->hub->clients != 0;
}

void Net::drain(Task done) {
  stop_listening();
  impl_->drained = std::move(done);
  std::vector<SocketConnection*> now = impl_->hub->all;
  for (SocketConnection* c : now) c->drain();
  if (impl_->hub->all.empty()) impl_->hub->executor->post(std::exchange(impl_->drained, nullptr));
}

void Net::close_all() {
  auto dialling = impl_->dialling;
  for (auto& d : dialling) d->fail(Status(Code::kIo, "the server is shutting down"));
  impl_->hub->close_all();
  impl_->on_removed();
}

uint64_t Net::connections() const { return impl_->hub->all.size(); }
uint64_t Net::client_connections() const { return impl_->hub->clients; }
uint64_t Net::client_connection_limit() const {
  return impl_->max_connections - std::min(impl_->max_connections, beyond_guarantees(*impl_->hub));
}
uint64_t Net::connections_on_threads() const {
  const IoThreads* threads = impl_->hub->io_threads();
  return threads == nullptr ? 0 : threads->connections_on_threads();
}
const flow::BufferPool& Net::client_buffers() const { return impl_->hub->client_buffers; }
const flow::BufferPool& Net::peer_buffers() const { return impl_->hub->peer_buffers; }

}  // namespace quorate::host
