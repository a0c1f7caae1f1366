#include "libs/io/net/connection.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "base/assert.h"
#include "base/durations.h"
#include "libs/io/net/auth_offload.h"
#include "libs/io/net/io/io_threads.h"
#include "libs/io/net/io/thread_link.h"
#include "libs/io/net/sniff.h"
#include "quorate/plugin/prefetch.h"

namespace quorate::host {

using plugin::ByteView;
using plugin::Code;
using plugin::Status;

namespace {

constexpr uint64_t kCloseTimeout = 10 * kSecond;  // for a graceful close to get its bytes out
constexpr uint64_t kLingerTimeout = kSecond;
// A crowd of new clients may send what never comes to an end: a session looks at it in small pieces, and can
// stop reading before there is much of each.
constexpr uint32_t kYoung = 256u << 10;
constexpr uint64_t kYoungRead = 4u << 10;
constexpr int kProbeSeconds = 30;  // of silence before the kernel asks whether the other side is still there
// An offered connection is renewed after this time, because nobody would notice if it broke silently.
constexpr uint64_t kOfferTime = 60 * kSecond;
constexpr size_t kSessionFront = 512;  // bytes

// People try a browser or curl first: they are to see why that does not work.
constexpr std::string_view kNoHttp1 =
    "HTTP/1.1 501 Not Implemented\r\nContent-Type: text/plain\r\nContent-Length: 101\r\nConnection: "
    "close\r\n\r\n"
    "no transport of this port speaks HTTP/1.1; add transport-http to plugins.toml, or use gRPC (etcdctl)\n";

}  // namespace

std::string alpn_of(const std::vector<plugin::Transport*>& transports) {
  std::string all;
  for (plugin::Transport* transport : transports) {
    const ByteView names = transport->alpn();
    if (!names.empty()) all.append(all.empty() ? "" : ",").append(names.chars(), names.size);
  }
  return all;
}

Status socket_error(const char* what, int error) {
  return Status(error == ENOSPC ? Code::kNoSpace : Code::kIo,
                std::string(what) + ": " + std::strerror(error));
}

SocketConnection::SocketConnection(Hub* hub, int fd, std::shared_ptr<const ListenOptions> options,
                                   const SocketAddress& local, const SocketAddress& remote)
    : hub_(hub),
      fd_(fd),
      output_(options->limits.send_mark),
      options_(std::move(options)),
      local_(local.text()),
      remote_(remote.text()) {
  info_.id = hub->next_id++;
  info_.role = options_->role;
  info_.limits = &options_->limits;
  info_.local_address = {local_.data(), local_.size()};
  info_.remote_address = {remote_.data(), remote_.size()};
  if (local.is_unix()) {
    ucred peer{};
    socklen_t size = sizeof peer;
    if (getsockopt(fd_, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0) {
      info_.unix_pid = peer.pid;
      info_.unix_uid = peer.uid;
      info_.unix_gid = peer.gid;
    }
  } else {
    const int on = 1;
    setsockopt(fd_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    // Who vanishes without a word (a power cut, a gateway that forgets) is found out by the kernel, after
    // some five minutes as with etcd. A transport may ping much more rarely.
    setsockopt(fd_, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    setsockopt(fd_, IPPROTO_TCP, TCP_KEEPIDLE, &kProbeSeconds, sizeof kProbeSeconds);
    setsockopt(fd_, IPPROTO_TCP, TCP_KEEPINTVL, &kProbeSeconds, sizeof kProbeSeconds);
  }
}

SocketConnection::SocketConnection(Hub* hub, SocketHandoff handoff, flow::TransportAccount* account)
    : hub_(hub),
      fd_(handoff.fd),
      state_(State::kOpen),
      is_client_(true),
      input_(handoff.input),
      output_(std::move(handoff.output)),
      account_(account),
      info_(handoff.info),
      options_(std::move(handoff.options)),
      remote_(std::move(handoff.remote)) {
  if (handoff.tls) secure_ = std::make_unique<SecureLayer>(output_, std::move(*handoff.tls));
}

SocketConnection::~SocketConnection() {
  QUORATE_ASSERT(fd_ < 0, "a connection dies only after it was closed");
}

void SocketConnection::enter(State next) {
  QUORATE_ASSERT(may_change(state_, next), "a connection follows its diagram of states");
  state_ = next;
  if (is_offer_) hub_->offers.remove(this);
}

void SocketConnection::open_account() {
  own_account_ =
      plugin::make<flow::Account>(to_peer() ? &hub_->peer_buffers : &hub_->client_buffers,
                                  flow::terms_of(options_->limits, is_client_, options_->budget), this);
  account_ = own_account_.get();
}

Status SocketConnection::watch() {
  if (hub_->executor->watch(fd_, this)) return {};
  return socket_error("cannot register the socket with epoll", errno);
}

Status SocketConnection::register_socket() {
  open_account();
  hub_->add(this);
  Status status = watch();
  if (!status.ok()) finish_now(status);
  return status;
}

void SocketConnection::count_as_accepted() {
  is_client_ = options_->role == plugin::ListenerRole::kClient;
  counted_in_ = is_client_ ? &hub_->clients : to_peer() ? &hub_->peers : &hub_->metrics;
  ++*counted_in_;
  if (is_client_) output_.count_in(&hub_->queued);
}

void SocketConnection::accept() {
  count_as_accepted();
  if (!register_socket().ok()) return;
  if (options_->channel != nullptr && !options_->also_plaintext)
    begin_handshake(options_->channel, {}, alpn_of(options_->transports), nullptr);
  else if (options_->limits.handshake_timeout_ns != 0)
    set_deadline(now_ns() + options_->limits.handshake_timeout_ns);
}

void SocketConnection::connect(const DialOptions& options, std::optional<uint64_t> offer_as,
                               Net::Connected connected, Net::Closed closed) {
  if (const Status status = register_socket(); !status.ok()) return connected(status, nullptr);
  SecureLayer::OnSecured begin = [this, options, offer_as, connected = std::move(connected),
                                  closed = std::move(closed)](const Status& secured) mutable {
    if (!secured.ok())
      return connected(
          Status(Code::kRetryable, "dial " + options.address + ": TLS handshake failed: " + secured.text()),
          nullptr);
    plugin::ClientSession* session = nullptr;
    Status status;
    if (offer_as)
      offer(*offer_as, std::move(closed));
    else
      status = call_on(options, std::move(closed), &session);
    connected(status, session);
  };
  if (options.channel == nullptr) return begin(Status());
  // On an offered connection the other side chooses the transport, after the handshake.
  begin_handshake(options.channel, options.server_name, offer_as ? "" : alpn_of({options.transport}),
                  std::move(begin));
}

Status SocketConnection::call_on(const DialOptions& options, Net::Closed closed,
                                 plugin::ClientSession** session) {
  enter(State::kOpen);
  plugin::DialInfo info;
  info.lane = options.lane;
  info.authority = {options.authority.data(), options.authority.size()};
  info.events = options.events;
  plugin::Ref<plugin::ClientSession> made;
  Status status = options.transport->dial(this, info, made.out());
  if (status.ok() && !made) status = Status(Code::kInternal, "the transport plugin returned no session");
  if (!status.ok()) {
    finish_now(status);
    return status;
  }
  *session = made.get();
  session_ = std::move(made);
  closed_ = std::move(closed);
  dialled_with_ = options.transport_name;
  return {};
}

void SocketConnection::offer(uint64_t self, Net::Closed over) {
  const std::string first = offer_preface(self);
  const plugin::Buffer bytes = plugin::Buffer::copy_of({first.data(), first.size()});
  send({&bytes, 1});
  count_as_accepted();
  is_offer_ = true;
  closed_ = std::move(over);
  set_deadline(now_ns() + kOfferTime + kLingerTimeout);
}

void SocketConnection::offered(uint64_t member) {
  SocketConnection* const surplus = hub_->offers.add(member, this);
  if (surplus == this) return abort(Status(Code::kBusy, "too many connections are offered"));
  if (surplus != nullptr) surplus->abort(Status(Code::kOk));
  is_offer_ = true;
  first_bytes_ = std::vector<uint8_t>();
  set_deadline(now_ns() + kOfferTime);
}

Status SocketConnection::take(const DialOptions& options, Net::Closed closed,
                              plugin::ClientSession** session) {
  hub_->offers.remove(this);
  if (options.channel != nullptr && info_.secure == 0) {
    Status status(Code::kRetryable,
                  "the member's URL needs TLS, but it offered a plaintext connection; to move a running "
                  "cluster to TLS, follow docs/operate/tls.md");
    abort(status);
    return status;
  }
  is_offer_ = false;
  heard_ = false;  // the offer is no answer
  set_deadline(0);
  return call_on(options, std::move(closed), session);
}

// ---- What sessions call

uint64_t SocketConnection::now_ns() noexcept {
  return state_ == State::kClosed ? closed_at_ : hub_->now_ns();
}

void SocketConnection::send(plugin::View<plugin::Buffer> bytes) noexcept {
  if (!is_live()) return;
  for (const plugin::Buffer& b : bytes) {
    if (b.empty()) continue;
    secure_ ? secure_->send(b) : output_.push(b);
  }
  output_.check_limit();
  output_.is_blocked() ? account_->on_blocked(output_.queued()) : hub_->mark_dirty(this);
}

void SocketConnection::request_flush() noexcept {
  if (!is_live()) return;
  wants_flush_ = true;
  hub_->mark_dirty(this);
}

void SocketConnection::resume_read() noexcept {
  input_.resume();
  if (input_.is_readable() && reads()) hub_->read_again(this);
}

void SocketConnection::arm(uint64_t at_ns) noexcept {
  if (state_ == State::kOpen) set_deadline(at_ns);
}

void* SocketConnection::query(const char* id) noexcept {
  if (std::strcmp(id, flow::Account::kId) == 0) return own_account_.get();
  if (std::strcmp(id, plugin::Room::kId) == 0) return static_cast<plugin::Room*>(account_);
  if (std::strcmp(id, UploadBudget::kId) == 0) return static_cast<UploadBudget*>(this);
  if (std::strcmp(id, TotalUploadBudget::kId) == 0) return static_cast<TotalUploadBudget*>(this);
  if (secure_ && std::strcmp(id, plugin::ClientCertificate::kId) == 0) return secure_->certificate();
  return std::strcmp(id, CloseLog::kId) == 0 ? static_cast<CloseLog*>(this) : nullptr;
}

void SocketConnection::log_close(plugin::ByteView reason) noexcept {
  constexpr uint64_t kMaxBytes = 512;
  hub_->log.write(CauseLog::Cause::kProtocol, now_ns(), "closing a connection", remote_,
                  {reason.chars(), std::min(reason.size, kMaxBytes)});
}

void SocketConnection::close_as_stalled(uint64_t charged) {
  const std::string why = "the buffers of all connections are used up, and this one holds " +
                          std::to_string(charged) +
                          " bytes without progress; make the client read, or raise --memory-bytes";
  hub_->log.write(CauseLog::Cause::kStalled, now_ns(), "closed a stalled connection", remote_, why);
  abort(Status(Code::kBusy, why));
}

uint64_t SocketConnection::queued_bytes() noexcept {
  return output_.report_backlog(options_->limits.send_mark);
}

void SocketConnection::close(plugin::CloseMode mode) noexcept {
  if (mode == plugin::CloseMode::kAbort) {
    abort(Status(Code::kOk));
  } else if (to_thread_) {
    to_thread_->forward([mode](SocketConnection& half) { half.close(mode); });
  } else if (is_live()) {
    enter(State::kClosing);
    account_->on_closing();
    set_deadline(now_ns() + kCloseTimeout);
    hub_->mark_dirty(this);
  }
}

void SocketConnection::abort(const Status& why) {
  if (!is_live() && state_ != State::kClosing) return;
  enter(State::kAborting);
  account_->on_closing();
  if (to_thread_) return to_thread_->forward([why](SocketConnection& half) { half.abort(why); });
  why_ = why;
  hub_->mark_dirty(this);
}

// ---- Reading

void SocketConnection::on_ready(uint32_t events) noexcept {
  if (to_thread_) return to_thread_->on_ready(events);
  if (state_ == State::kClosed) return;
  input_.on_events(events);
  if ((events & EPOLLOUT) != 0 && output_.unblock()) {
    account_->on_blocked(0);
    hub_->mark_dirty(this);
  }
  // One that reads finds out by itself, after the last bytes.
  bool is_gone = (events & EPOLLERR) != 0 || (input_.has_ended() && (events & EPOLLHUP) != 0);
  if (is_gone && (!input_.is_wanted() || !reads())) {
    int error = 0;
    socklen_t size = sizeof error;
    getsockopt(fd_, SOL_SOCKET, SO_ERROR, &error, &size);
    abort(socket_error("the connection failed", error != 0 ? error : ECONNRESET));
  }
  if (!reads_again || input_.has_read_ahead()) read();
}

void SocketConnection::read_ahead(uint32_t events, std::span<uint8_t> room) noexcept {
  if ((events & ~uint32_t{EPOLLOUT}) != EPOLLIN || state_ != State::kOpen) return;
  if (!is_client_ || !input_.is_wanted() || reads_again || to_thread_) return;
  plugin::prefetch(session_.get(), kSessionFront);
  input_.read_ahead(fd_, room.first(std::min(room.size(), ReadPace::kLeastShare)));
}

void SocketConnection::read() {
  plugin::prefetch(session_.get(), kSessionFront);  // arrives while the kernel reads
  uint64_t share = hub_->read_share(this);
  if (input_.has_read_ahead() && reads()) share -= on_read(input_.take_read_ahead());
  input_.drop_read_ahead();
  while (input_.is_readable() && input_.is_wanted() && reads()) {
    if (share == 0) return hub_->read_again(this);
    share -= on_read(input_.read(fd_, {hub_->read_buffer.get(), std::min(share, read_size())}));
  }
}

uint64_t SocketConnection::read_size() const {
  return is_client_ && input_.total_bytes() < kYoung ? kYoungRead : Hub::kReadBuffer;
}

void SocketConnection::count_read(uint32_t bytes) {
  AsioExecutor::count_input(bytes);
  if (to_loop_) to_loop_->count_received(bytes);
  if (!to_peer()) hub_->pace.took(bytes);
}

// Returns how many bytes were read.
uint64_t SocketConnection::on_read(const SocketInput::Result& result) {
  if (!result.bytes.empty()) {
    count_read(static_cast<uint32_t>(result.bytes.size));
    secure_ ? run_filter(result.bytes) : deliver_plaintext(result.bytes);
  } else if (result.is_end) {
    got_eof();
  } else if (result.error != 0) {
    state_ == State::kLingering ? close_socket() : abort(socket_error("the connection failed", result.error));
  }
  return result.bytes.size;
}

void SocketConnection::deliver_plaintext(ByteView bytes) {
  heard_ = true;
  if (state_ == State::kOpen) accept_status(session_->on_data(bytes));
  if (state_ == State::kSniffing) choose_protocol(bytes);
  look_for_many_calls();
}

// The client library makes its next call wait, and says nothing of it.
void SocketConnection::look_for_many_calls() {
  if (state_ != State::kOpen || !is_client_ || is_full_) return;
  is_full_ = open_calls() >= account_->most_calls();
  if (!is_full_) return;
  hub_->log.write(CauseLog::Cause::kMostCalls, now_ns(),
                  "a connection reached its limit of concurrent calls; further calls wait, except that "
                  "transport-tcp has no such limit without --max-concurrent-streams",
                  remote_, "if they stay open, raise --max-concurrent-streams");
}

void SocketConnection::choose_protocol(ByteView bytes) {
  const bool is_first_read = first_bytes_.empty();
  ByteView first = bytes, rest;
  if (!is_first_read) {
    const uint64_t some = std::min(bytes.size, kMaxSniffedBytes - first_bytes_.size());
    first_bytes_.insert(first_bytes_.end(), bytes.data, bytes.data + some);
    first = {first_bytes_.data(), first_bytes_.size()};
    rest = {bytes.data + some, bytes.size - some};
  }
  const Sniffed found = sniff(first, {.transports = options_->transports,
                                      .alpn = info_.alpn,
                                      .allows_tls = options_->also_plaintext && !secure_ && is_first_read,
                                      .allows_offer = to_peer() && !closed_});
  if (is_offer_ && !closed_ && found.kind != Sniffed::Kind::kTls)
    return abort(Status(Code::kInvalid, "unexpected bytes after a connection offer"));
  switch (found.kind) {
    case Sniffed::Kind::kTransport:
      return serve(found.transport, first, rest);
    case Sniffed::Kind::kOffer:
      return offered(found.member);
    case Sniffed::Kind::kTls:
      begin_handshake(options_->channel, {}, alpn_of(options_->transports), nullptr);
      return run_filter(first);
    case Sniffed::Kind::kNeedMore:
      if (is_first_read) first_bytes_.assign(first.data, first.data + first.size);
      return;
    case Sniffed::Kind::kUnknown:
      return refuse(first);
  }
}

void SocketConnection::refuse(ByteView first) {
  const char* needed = transport_needed_for(first);
  if (needed != nullptr && info_.role == plugin::ListenerRole::kPeer) {
    hub_->log.write(CauseLog::Cause::kPeerTransport, now_ns(),
                    "a peer uses a transport that is not enabled on the peer listener", remote_,
                    std::string("add ") + needed +
                        " as a [[transport]] with the listener \"peer\" to this member's plugins.toml, or "
                        "change [peer] transport in the peer's");
  } else if (!secure_ && looks_like_tls(first)) {
    hub_->log.write(CauseLog::Cause::kTls, now_ns(), "rejected a TLS connection on a plaintext port", remote_,
                    "the other side must use an http URL, or this listener an https URL");
  } else {
    hub_->log.write(CauseLog::Cause::kUnknownProtocol, now_ns(),
                    "rejected a connection with an unknown protocol", remote_,
                    "no transport of this listener recognizes the first bytes");
  }
  if (!looks_like_http1(first)) return abort(Status(Code::kUnsupported, "unknown protocol"));
  static const plugin::Buffer kAnswer(nullptr, reinterpret_cast<const uint8_t*>(kNoHttp1.data()),
                                      kNoHttp1.size());
  send({&kAnswer, 1});
  close(plugin::CloseMode::kGraceful);
}

void SocketConnection::serve(plugin::Transport* transport, ByteView first, ByteView rest) {
  enter(State::kOpen);
  set_deadline(0);
  is_offer_ = false;
  if (closed_) std::exchange(closed_, nullptr)(Status());  // what was offered is taken
  if (!move_to_thread(transport, first, rest))
    start_session(transport, hub_->handler, options_->http, first, rest);
  first_bytes_ = std::vector<uint8_t>();
}

void SocketConnection::start_session(plugin::Transport* transport, plugin::CallHandler* calls,
                                     plugin::HttpHandler* requests, ByteView first, ByteView rest) {
  auto* const http = static_cast<plugin::HttpTransport*>(
      options_->http == nullptr ? nullptr : transport->query(plugin::HttpTransport::kId));
  if (options_->http_only) calls = nullptr;
  Status status = http != nullptr ? http->serve_http(this, calls, requests, session_.out())
                                  : transport->serve(this, calls, session_.out());
  if (status.ok() && !session_) status = Status(Code::kInternal, "the transport plugin returned no session");
  accept_status(status);
  if (state_ == State::kOpen) accept_status(session_->on_data(first));
  if (state_ == State::kOpen && !rest.empty()) accept_status(session_->on_data(rest));
}

void SocketConnection::got_eof() {
  if (state_ == State::kOpen)
    accept_status(session_->on_eof());
  else if (state_ == State::kSniffing)
    abort(Status(Code::kOk));
  else if (state_ == State::kSecuring)
    eof_in_handshake();
  else if (state_ == State::kLingering)
    close_socket();
}

void SocketConnection::accept_status(const Status& status) {
  if (status.ok()) return;
  // Who has dialled is told, and knows whether it was said before.
  if (!closed_)
    hub_->log.write(CauseLog::Cause::kAbort, now_ns(), "aborted a connection", remote_, status.text());
  abort(status);
}

// ---- Writing and closing

void SocketConnection::end_of_turn() {
  if (output_.is_lent()) return;  // collect() comes back to it
  if (to_thread_) return;
  QUORATE_ASSERT(state_ != State::kOpen || session_, "an open connection has a session");
  flush_session();
  if (is_live() || state_ == State::kClosing) write_out();
  if (state_ == State::kClosing && output_.queued() == 0 && secure_) {
    close_filter();
    write_out();
  }
  if (state_ == State::kAborting) finish_now(why_);
  if (state_ == State::kClosing && output_.queued() == 0) linger();
}

void SocketConnection::prefetch_parts() const {
  output_.prefetch();
  if (wants_flush_) plugin::prefetch(session_.get(), kSessionFront);
}

void SocketConnection::flush_session() {
  if (!wants_flush_ || state_ != State::kOpen) return;
  wants_flush_ = false;
  accept_status(session_->on_flush());
}

// With TLS, this encrypts the next bytes.
bool SocketConnection::has_bytes_to_send() {
  return output_.queued() != 0 && !output_.is_blocked() && (!secure_ || encrypt_more());
}

bool SocketConnection::end_of_turn_with(SendHelper* helper) {
  if (output_.is_lent() || to_thread_) return false;
  flush_session();
  if (state_ == State::kOpen && has_bytes_to_send()) output_.lend(fd_, *helper);
  if (!output_.is_lent()) end_of_turn();
  return output_.is_lent();
}

bool SocketConnection::collect(SendHelper* helper) {
  if (!output_.is_lent()) return true;  // it was closed
  const std::optional<int64_t> sent = output_.collect(*helper);
  if (!sent) return false;
  if (*sent >= 0) {
    account_->on_sent(static_cast<uint64_t>(*sent));
  } else if (*sent != -EAGAIN) {
    abort(socket_error("the connection failed", static_cast<int>(-*sent)));
  }
  end_of_turn();  // sends what is left, or finds out that the socket takes no more
  return true;
}

void SocketConnection::write_out() {
  while (state_ != State::kAborting && has_bytes_to_send()) {
    const int64_t sent = output_.write(fd_);
    if (sent >= 0) {
      account_->on_sent(static_cast<uint64_t>(sent));
    } else if (sent == -EAGAIN) {
      account_->on_blocked(output_.queued());
    } else {
      return abort(socket_error("the connection failed", static_cast<int>(-sent)));
    }
  }
  if (state_ == State::kOpen && output_.take_wakeup(options_->limits.send_mark))
    accept_status(session_->on_writable());
}

void SocketConnection::drain() {
  if (to_thread_) return to_thread_->forward([](SocketConnection& half) { half.drain(); });
  if (state_ == State::kSniffing || state_ == State::kSecuring)
    abort(Status(Code::kOk));
  else if (state_ == State::kOpen)
    session_->drain();
}

void SocketConnection::finish_now(const Status& why) {
  if (state_ == State::kClosed) return;
  end_session(why);
  close_socket();
}

void SocketConnection::end_session(const Status& reason) {
  Status why = reason;
  if (is_offer_ && why.ok()) why = Status(Code::kRetryable, "the offered connection was not used");
  if (!dialled_with_.empty() && !heard_ && input_.has_hung_up()) {
    why =
        Status(Code::kRetryable,
               "the peer closed the connection without a response: it is shutting down, or does not accept " +
                   dialled_with_ +
                   " on its peer listener (compare [peer] and [[transport]] in both plugins.toml files)" +
                   (secure_ ? ", or rejected this member's certificate (see its log)" : ""));
  }
  output_.clear(hub_->helper());
  enter(State::kLingering);  // whatever the session does now, nothing of it counts
  account_->close();
  if (secure_) end_secure_layer(why);
  if (session_) session_->on_closed(why);
  session_.reset();
  if (closed_) std::exchange(closed_, nullptr)(why);
}

// A close() with unread bytes in the kernel would send a reset, which may overtake what we sent last.
void SocketConnection::linger() {
  end_session(Status());
  if (to_loop_ || input_.has_ended() || shutdown(fd_, SHUT_WR) != 0) return close_socket(true);
  input_.resume();
  set_deadline(now_ns() + kLingerTimeout);
  read();
}

void SocketConnection::close_socket(bool is_graceful) {
  if (state_ == State::kClosed) return;
  closed_at_ = hub_->now_ns();
  enter(State::kClosed);
  deadline_.cancel(*hub_->executor);
  unwatch();
  if (to_loop_)
    to_loop_->hand_back(is_graceful, input_.has_ended());
  else
    ::close(fd_);
  fd_ = -1;
  QUORATE_ASSERT(!session_ && !output_.is_lent(), "nothing uses a closed socket");
  if (counted_in_ != nullptr) --*counted_in_;
  first_bytes_ = std::vector<uint8_t>();
  hub_->remove(this);
}

// ---- TLS

void SocketConnection::begin_handshake(plugin::Channel* channel, const std::string& server_name,
                                       const std::string& alpn, SecureLayer::OnSecured on_secured) {
  const bool is_dialled = static_cast<bool>(on_secured);
  HandshakeLimiter::Ticket ticket = is_dialled ? nullptr : hub_->handshakes.try_begin(remote_, to_peer());
  const bool is_admitted = is_dialled || ticket;
  secure_ = std::make_unique<SecureLayer>(output_, std::move(ticket), std::move(on_secured));
  enter(State::kSecuring);
  set_deadline(now_ns() + hub_->options.tls_timeout_ns);
  if (!is_admitted) return fail_handshake(Status(Code::kBusy, "too many TLS handshakes are in progress"));
  Status status;
  {
    const FilterCall call(hub_->options.offload, this);
    status = secure_->open(*channel, info_, server_name, alpn);
  }
  if (!status.ok()) return fail_handshake(status);
  if (is_dialled) run_filter({});
}

void SocketConnection::on_filter_job_begun() {
  if (state_ == State::kSecuring && !secure_->is_secured()) input_.pause();
}

void SocketConnection::on_filter_job_done() {
  if (!is_live() || to_thread_) return;
  if (state_ == State::kSecuring) resume_read();
  run_filter({});
}

// Without bytes, it resumes the filter.
void SocketConnection::run_filter(ByteView bytes) {
  if (!is_live()) return;
  std::vector<uint8_t> plaintext = std::exchange(hub_->plaintext, {});
  const size_t pieces_before = output_.ready_pieces();
  Status status;
  {
    const FilterCall call(hub_->options.offload, this);
    status = secure_->decrypt(bytes, &plaintext);
  }
  if (output_.ready_pieces() != pieces_before && !output_.is_blocked()) hub_->mark_dirty(this);
  if (status.ok() && state_ == State::kSecuring && secure_->is_secured()) end_handshake();
  if (!status.ok()) {
    heard_ = true;  // the status says more than "closed without a response"
    state_ == State::kSecuring ? fail_handshake(status) : accept_status(status);
  } else if (!plaintext.empty()) {
    deliver_plaintext({plaintext.data(), plaintext.size()});
  }
  plaintext.clear();
  hub_->plaintext.swap(plaintext);
  check_filter_end();
}

void SocketConnection::check_filter_end() {
  if (!is_live() || input_.has_ended() || !secure_->has_ended()) return;
  input_.end();
  got_eof();
}

void SocketConnection::end_handshake() {
  SecureLayer::OnSecured on_secured = secure_->end_handshake();
  secure_->describe(&info_);
  enter(State::kSniffing);
  const uint64_t timeout = on_secured ? 0 : options_->limits.handshake_timeout_ns;
  set_deadline(timeout == 0 ? 0 : now_ns() + timeout);
  if (on_secured) on_secured(Status());
}

// A graceful close, so that the other side gets the alert rather than a reset.
void SocketConnection::fail_handshake(const Status& why) {
  SecureLayer::OnSecured on_secured = secure_->end_handshake();
  if (output_.queued() != 0)
    close(plugin::CloseMode::kGraceful);
  else
    abort(why);
  if (on_secured) return on_secured(why);
  hub_->log.write(
      CauseLog::Cause::kTls, now_ns(),
      to_peer() ? "rejected connection on peer endpoint" : "rejected connection on client endpoint", remote_,
      why.text());
}

void SocketConnection::eof_in_handshake() {
  if (secure_->is_dialling())
    return fail_handshake(
        Status(Code::kIo, "the peer closed the connection; it may be listening on an http URL"));
  if (!secure_->has_received()) return abort(Status());  // a load balancer's probe
  fail_handshake(Status(Code::kIo, "the other side closed the connection during the TLS handshake"));
}

// Returns whether the output has something for the socket.
bool SocketConnection::encrypt_more() {
  const FilterCall call(hub_->options.offload, this);
  const Status status = secure_->encrypt();
  accept_status(status);
  return status.ok() && output_.ready_pieces() != 0;
}

void SocketConnection::close_filter() { to_loop_ ? secure_->release() : secure_->close(); }

void SocketConnection::end_secure_layer(const Status& why) {
  SecureLayer::OnSecured on_secured = secure_->end_handshake();
  secure_->stop_sending();
  close_filter();
  if (on_secured) on_secured(why.ok() ? Status(Code::kIo, "the server is shutting down") : why);
}

// ---- I/O threads

// Returns false if the connection must stay on the main loop.
bool SocketConnection::move_to_thread(plugin::Transport* transport, ByteView first, ByteView rest) {
  IoThreads* const threads = hub_->io_threads();
  if (threads == nullptr || !is_client_ || (secure_ && !secure_->can_hand_off())) return false;
  IoThread* const thread = threads->least_used();
  plugin::Transport* const instance = thread->instance_of(transport);
  if (instance == nullptr) return false;
  SocketHandoff handoff{.fd = fd_,
                        .input = input_.hand_off(),
                        .output = output_.hand_off(),
                        .tls = secure_ ? std::optional(secure_->hand_off()) : std::nullopt,
                        .info = info_,
                        .options = options_,
                        .remote = remote_};
  to_thread_ = plugin::make<ThreadLink>(this, thread, std::move(handoff));
  to_thread_->start(instance, first, rest);
  return true;
}

void SocketConnection::start_on_thread(ThreadLink* link, plugin::Transport* transport, ByteView first) {
  to_loop_ = plugin::Ref<ThreadLink>::share(link);
  output_.count_in(&hub_->queued);
  hub_->add(this);
  hub_->mark_dirty(this);
  start_session(transport, link, link, first, {});
  if (secure_) check_filter_end();
  read();
}

void SocketConnection::return_from_thread(bool is_graceful, bool has_eof) {
  to_thread_.reset();
  if (has_eof) input_.end();
  if (is_graceful && is_live() && watch().ok()) return close(plugin::CloseMode::kGraceful);
  finish_now({});
}

// ---- Time

void SocketConnection::set_deadline(uint64_t at_ns) {
  deadline_.set(*hub_->executor, at_ns, [this] { on_deadline(); });
}

void SocketConnection::on_deadline() {
  const uint64_t now = now_ns();
  switch (state_) {
    case State::kOpen:
      accept_status(session_->on_timer(now));  // calls may begin then, too
      return look_for_many_calls();
    case State::kSecuring:
      return fail_handshake(Status(Code::kIo, "the TLS handshake timed out"));
    case State::kSniffing:
      if (is_offer_) return abort(Status(Code::kRetryable, "the offered connection was not used"));
      hub_->log.write(CauseLog::Cause::kHandshake, now, "closed a connection after the handshake timeout",
                      remote_, "the protocol preface did not arrive");
      return abort(Status(Code::kIo, "timed out waiting for the protocol preface"));
    case State::kClosing:
      return abort(Status(Code::kIo, "timed out sending the last bytes before closing"));
    case State::kLingering:
      return close_socket();
    case State::kAborting:
    case State::kClosed:
      return;
  }
}

}  // namespace quorate::host
