#include "libs/io/net/dialling.h"

#include <fcntl.h>

#include <algorithm>
#include <boost/asio/error.hpp>
#include <boost/asio/io_context.hpp>
#include <cstring>

namespace quorate::host {

using plugin::Code;
using plugin::Status;

namespace {

// Nothing was sent: this machine has no way to an address of that kind, whoever lives there.
bool is_no_way(const boost::system::error_code& error) {
  namespace e = boost::asio::error;
  return error == e::network_unreachable || error == e::address_family_not_supported ||
         error == boost::system::errc::address_not_available;
}

}  // namespace

Dialling::Dialling(std::shared_ptr<Hub> hub, Resolver* resolver, const DialOptions& options, Offer offer,
                   Net::Connected connected, Net::Closed closed)
    : hub_(std::move(hub)),
      resolver_(resolver),
      options_(options),
      offer_(std::move(offer)),
      connected_(std::move(connected)),
      closed_(std::move(closed)),
      socket_(hub_->executor->context()) {}

void Dialling::start() {
  hub_->executor->post([self = shared_from_this()] { self->resolve(); });
  if (options_.limits.handshake_timeout_ns == 0) return;
  deadline_ns_ = hub_->now_ns() + options_.limits.handshake_timeout_ns;
  timer_ = hub_->executor->at(deadline_ns_, [self = shared_from_this()] {
    self->timer_ = 0;
    const bool is_resolving = self->addresses_.empty() && needs_lookup(self->options_.address);
    self->fail(self->error(Code::kRetryable, is_resolving
                                                 ? "the name look-up timed out; check the name servers"
                                                 : "timed out while connecting"));
  });
}

void Dialling::fail(const Status& why) {
  if (!connected_) return;
  auto connected = std::exchange(connected_, nullptr);
  end();
  connected(why, nullptr);
}

void Dialling::end() {
  auto keep = shared_from_this();
  hub_->executor->cancel(std::exchange(timer_, 0));
  hub_->executor->cancel(std::exchange(address_timer_, 0));
  Error ignored;
  socket_.close(ignored);
  if (on_end) std::exchange(on_end, nullptr)(this);
}

Status Dialling::error(Code code, const std::string& what) const {
  return Status(code, "dial " + options_.address + ": " + what);
}

void Dialling::resolve() {
  if (!connected_) return;
  if (!needs_lookup(options_.address)) {  // numbers and paths need no resolver, so this does not block
    const Status status = host::resolve(options_.address, false, &addresses_);
    return status.ok() ? connect() : fail(status);
  }
  resolver_->resolve(options_.address, [self = shared_from_this()](const Status& status, const auto& found) {
    if (!self->connected_) return;
    // Not not_found: a name server that does not know a member says nothing about the member's machine.
    if (!status.ok()) return self->fail(Status(Code::kRetryable, "dial " + std::string(status.text())));
    self->addresses_ = found;
    self->connect();
  });
}

void Dialling::connect() {
  if (!connected_) return;
  hub_->executor->cancel(std::exchange(address_timer_, 0));
  if (next_ == addresses_.size()) return fail(outcome());
  const SocketAddress& a = addresses_[next_++];
  Error e;
  socket_.close(e);
  socket_.open(Protocol(a.family(), 0), e);
  if (e) return failed(e);  // bounded by the addresses
  fcntl(socket_.native_handle(), F_SETFD, FD_CLOEXEC);
  if (e = bind_source(a); e)
    return fail(
        error(Code::kRetryable, "cannot bind to " + options_.source.text() + ": " + e.message() +
                                    "; SetMemberLocalAddr needs an advertised address of this machine"));
  limit_this_one();
  auto connected = [self = shared_from_this(), number = next_](const Error& error) {
    if (!self->connected_ || number != self->next_) return;  // its time was over
    if (error)
      self->failed(error);
    else
      self->hand_over();
  };
  socket_.async_connect(Protocol::endpoint(a.raw(), a.size), std::move(connected));
}

Dialling::Error Dialling::bind_source(const SocketAddress& destination) {
  const SocketAddress& source = options_.source;
  Error e;
  if (source.family() != destination.family() || (source.is_loopback() && !destination.is_loopback()))
    return e;
  socket_.bind(Protocol::endpoint(source.raw(), source.size), e);
  return e;
}

// One address that does not answer leaves time for the others.
void Dialling::limit_this_one() {
  const size_t left = addresses_.size() - next_;
  if (left == 0 || deadline_ns_ == 0) return;
  const uint64_t now = hub_->now_ns();
  const uint64_t share = (std::max(deadline_ns_, now) - now) / (left + 1);
  address_timer_ = hub_->executor->at(now + share, [self = shared_from_this()] {
    self->address_timer_ = 0;
    self->failed(boost::asio::error::timed_out);
  });
}

void Dialling::failed(const Error& error) {
  if (!connected_) return;
  last_error_ = error;
  // A socket's file that is gone is as good as an answer.
  if (error == boost::asio::error::connection_refused ||
      error == boost::system::errc::no_such_file_or_directory)
    refused_ = true;
  else if (!is_no_way(error))
    unanswered_ = true;
  connect();
}

Status Dialling::outcome() const {
  return error(refused_ && !unanswered_ ? Code::kNotFound : Code::kRetryable, last_error_.message());
}

void Dialling::hand_over() {
  Error e;
  SocketAddress local;
  const Protocol::endpoint from = socket_.local_endpoint(e);
  local.size = static_cast<socklen_t>(std::min(from.size(), sizeof local.storage));
  std::memcpy(&local.storage, from.data(), local.size);
  socket_.native_non_blocking(true, e);
  const int fd = socket_.release(e);
  if (e) return fail(error(Code::kIo, e.message()));
  std::shared_ptr<const ListenOptions> served = offer_.served;
  if (!served) {
    auto listen = std::make_shared<ListenOptions>();
    listen->role = plugin::ListenerRole::kPeer;
    listen->limits = options_.limits;
    listen->budget = options_.budget;
    served = std::move(listen);
  }
  auto connection =
      plugin::make<SocketConnection>(hub_.get(), fd, std::move(served), local, addresses_[next_ - 1]);
  auto connected = std::exchange(connected_, nullptr);
  end();
  connection->connect(options_, offer_.served ? std::optional(offer_.self) : std::nullopt,
                      std::move(connected), std::move(closed_));
}

}  // namespace quorate::host
