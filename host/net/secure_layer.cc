#include "host/net/secure_layer.h"

#include "host/net/auth_offload.h"

namespace quorate::host {

using plugin::Buffer;
using plugin::ByteView;
using plugin::Code;
using plugin::Status;

namespace {

ByteView view_of(const std::string& text) { return {text.data(), text.size()}; }

// Tells the offload service whose jobs it is given.
class FilterCall {
 public:
  FilterCall(AuthOffload* offload, SocketConnection* connection) : offload_(offload) {
    if (offload_ != nullptr) offload_->current = connection;
  }
  ~FilterCall() {
    if (offload_ != nullptr) offload_->current = nullptr;
  }
  FilterCall(const FilterCall&) = delete;
  FilterCall& operator=(const FilterCall&) = delete;

 private:
  AuthOffload* const offload_;
};

}  // namespace

std::string alpn_of(const std::vector<plugin::Transport*>& transports) {
  std::string all;
  for (plugin::Transport* transport : transports) {
    const ByteView names = transport->alpn();
    if (!names.empty()) all.append(all.empty() ? "" : ",").append(names.chars(), names.size);
  }
  return all;
}

void SocketConnection::SecureLayer::to_wire(plugin::View<Buffer> bytes) noexcept {
  if (connection->state_ == State::kLingering) return;
  for (const Buffer& piece : bytes) {
    if (piece.empty()) continue;
    connection->output_.push(piece);
  }
}

void SocketConnection::SecureLayer::secured(ByteView protocol, ByteView name) noexcept {
  if (std::exchange(is_secured, true)) return;
  alpn.assign(protocol.chars(), protocol.size);
  principal.assign(name.chars(), name.size);
}

void SocketConnection::begin_handshake(plugin::Channel* channel, const std::string& server_name,
                                       const std::string& alpn, Secured on_secured) {
  const plugin::Side side = on_secured ? plugin::Side::kClient : plugin::Side::kServer;
  secure_ = std::make_unique<SecureLayer>(this);
  secure_->on_secured = std::move(on_secured);
  state_ = State::kSecuring;
  set_deadline(now_ns() + hub_->options.tls_timeout_ns);
  if (side == plugin::Side::kServer) {
    secure_->ticket = hub_->handshakes.try_begin(remote_, to_peer());
    if (!secure_->ticket)
      return fail_handshake(Status(Code::kBusy, "too many TLS handshakes are in progress"));
  }
  Status status;
  {
    const FilterCall call(hub_->options.offload, this);
    status = channel->secure(info_, side, view_of(server_name), view_of(alpn), secure_->filter.out());
  }
  if (status.ok() && !secure_->filter) status = Status(Code::kInvalid, kNoFilter);
  if (!status.ok()) return fail_handshake(status);
  secure_->end = static_cast<plugin::FilterEnd*>(secure_->filter->query(plugin::FilterEnd::kId));
  secure_->movable = static_cast<plugin::MovableFilter*>(secure_->filter->query(plugin::MovableFilter::kId));
  if (side == plugin::Side::kClient) run_filter({});
}

void SocketConnection::on_filter_job_begun() {
  if (state_ == State::kSecuring && !secure_->is_secured) input_.pause();
}

void SocketConnection::on_filter_job_done() {
  if (!is_live() || to_thread_) return;
  if (state_ == State::kSecuring) resume_read();
  run_filter({});
}

// Without bytes, it resumes the filter.
void SocketConnection::run_filter(ByteView bytes) {
  if (!is_live()) return;
  SecureLayer& layer = *secure_;
  if (!bytes.empty()) layer.has_received = true;
  if (layer.received.empty()) layer.received.swap(hub_->plaintext);  // an idle connection owns no buffer
  const size_t queued_pieces = output_.ready_pieces();
  Status status;
  {
    const FilterCall call(hub_->options.offload, this);
    status = bytes.empty() ? layer.filter->resume(&layer) : layer.filter->from_wire(bytes, &layer);
  }
  std::vector<uint8_t> received = std::exchange(layer.received, {});
  if (output_.ready_pieces() != queued_pieces && !output_.is_blocked()) hub_->mark_dirty(this);
  if (status.ok() && !layer.is_secured && !received.empty())
    status = Status(Code::kInternal, "the auth plugin delivered data before the end of its handshake");
  if (status.ok() && state_ == State::kSecuring && layer.is_secured) end_handshake();
  if (!status.ok()) {
    heard_ = true;  // the status says more than "closed without a response"
    state_ == State::kSecuring ? fail_handshake(status) : accept_status(status);
  } else if (!received.empty()) {
    deliver_plaintext({received.data(), received.size()});
  }
  received.clear();
  hub_->plaintext.swap(received);
  check_filter_end();
}

void SocketConnection::check_filter_end() {
  if (is_live() && !input_.has_ended() && secure_->end != nullptr && secure_->end->has_ended()) {
    input_.end();
    got_eof();
  }
}

void SocketConnection::end_handshake() {
  secure_->ticket.reset();
  if (void* found = secure_->filter->query(plugin::ClientCertificate::kId))
    secure_->certificate =
        plugin::Ref<plugin::ClientCertificate>::share(static_cast<plugin::ClientCertificate*>(found));
  info_.secure = 1;
  info_.alpn = view_of(secure_->alpn);
  info_.principal = view_of(secure_->principal);
  state_ = State::kSniffing;
  if (secure_->on_secured) {
    set_deadline(0);
    return std::exchange(secure_->on_secured, nullptr)(Status());
  }
  const uint64_t timeout = options_->limits.handshake_timeout_ns;
  set_deadline(timeout == 0 ? 0 : now_ns() + timeout);
}

// A graceful close, so that the other side gets the alert rather than a reset.
void SocketConnection::fail_handshake(const Status& why) {
  secure_->ticket.reset();
  if (output_.queued() != 0)
    close(plugin::CloseMode::kGraceful);
  else
    abort(why);
  if (secure_->on_secured) return std::exchange(secure_->on_secured, nullptr)(why);
  hub_->log.write(
      CauseLog::Cause::kTls, now_ns(),
      to_peer() ? "rejected connection on peer endpoint" : "rejected connection on client endpoint", remote_,
      why.text());
}

void SocketConnection::eof_in_handshake() {
  if (secure_->on_secured)
    return fail_handshake(
        Status(Code::kIo, "the peer closed the connection; it may be listening on an http URL"));
  if (!secure_->has_received) return abort(Status());  // a load balancer's probe
  fail_handshake(Status(Code::kIo, "the other side closed the connection during the TLS handshake"));
}

// False: there is nothing for the socket.
bool SocketConnection::encrypt_more() {
  SecureLayer& layer = *secure_;
  while (output_.ready_pieces() == 0 && !layer.unsent.empty()) {
    const uint64_t before = layer.unsent.bytes();
    const FilterCall call(hub_->options.offload, this);
    const Status status = layer.unsent.encrypt_some(layer.filter.get(), &layer);
    output_.remove_plaintext(before - layer.unsent.bytes());
    if (!status.ok()) {
      accept_status(status);
      return false;
    }
  }
  return output_.ready_pieces() != 0;
}

// Queues the filter's last words, if the connection still sends.
void SocketConnection::close_filter() {
  SecureLayer& layer = *secure_;
  layer.end = nullptr;
  layer.movable = nullptr;
  if (const auto filter = std::exchange(layer.filter, nullptr); filter && !to_loop_)
    (void)filter->close(&layer);
}

void SocketConnection::end_secure_layer(const Status& why) {
  secure_->ticket.reset();
  close_filter();
  secure_->unsent = {};
  if (secure_->on_secured)
    std::exchange(secure_->on_secured,
                  nullptr)(why.ok() ? Status(Code::kIo, "the server is shutting down") : why);
}

}  // namespace quorate::host
