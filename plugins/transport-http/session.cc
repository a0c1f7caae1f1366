#include "session.h"

namespace quorate::http {
namespace {

using plugin::EndCause;
using plugin::Intake;
using plugin::Status;

constexpr uint64_t kExchangeCost = 1024;         // bytes: the objects of a request here and in core
constexpr uint64_t kMaxChunkFraming = 8u << 10;  // bytes of a chunk header or of trailers
// A client such as `nc` shuts down its side right after its request, and still waits for the response, which
// gets kEofGrace. A client that does so later has given up, and must not be granted a lock that it never
// hears of.
constexpr uint64_t kPromptEof = 50'000'000;
constexpr uint64_t kEofGrace = 1'000'000'000;
constexpr uint32_t kGrpcCancelled = 1;

// The size of the head that `input` begins with, or 0. A bare LF ends it too, so that it is refused at once.
size_t find_head_end(std::string_view input, size_t from) {
  for (size_t at = input.find('\n', from); at != std::string_view::npos; at = input.find('\n', at + 1)) {
    const std::string_view next = input.substr(at + 1, 2);
    if (next == "\r\n") return at + 3;
    if (next.starts_with('\n')) return at + 2;
  }
  return 0;
}

std::string too_large(const char* what, uint64_t limit) {
  return std::string(what) + " is larger than the limit of " + std::to_string(limit) + " bytes";
}

std::string body_too_large(uint64_t limit) {
  return too_large("the request body", limit) + "; send less, or raise --max-request-bytes";
}

}  // namespace

Session::Session(plugin::Connection* connection, plugin::HttpHandler* handler, std::shared_ptr<Intake> intake)
    : connection_(plugin::Ref<plugin::Connection>::share(connection)),
      handler_(handler),
      limits_(*connection->info().limits),
      intake_(std::move(intake)) {
  intake_->size_for(connection);
}

Session::~Session() { on_closed(Status()); }

// ---- Events of the host --------------------

Status Session::on_data(plugin::ByteView data) noexcept {
  if (!connection_ || is_closing_) return {};
  return plugin::guarded([&] {
    heard(data.size);
    last_data_ns_ = connection_->now_ns();
    if (input_.empty()) {
      input_ = as_text(data).substr(read(as_text(data)));
    } else {
      input_ += as_text(data);
      read_buffered();
    }
    settle();
    return Status();
  });
}

Status Session::on_flush() noexcept {
  flush_wanted_ = false;
  if (!connection_ || is_closed_) return {};
  return plugin::guarded([&] {
    send();
    if (exchange_ && !is_aborted_) complete_exchange();
    if (is_blocked_) read_buffered();
    if (!exchange_ && (is_last_ || (eof_deadline_ != 0 && !is_blocked_))) is_closing_ = true;
    if (is_aborted_ || (is_closing_ && output_.bytes() == 0)) {
      is_closed_ = true;
      connection_->close(is_aborted_ ? plugin::CloseMode::kAbort : plugin::CloseMode::kGraceful);
    }
    settle();
    return Status();
  });
}

Status Session::on_timer(uint64_t now_ns) noexcept {
  if (!connection_ || is_closed_) return {};
  return plugin::guarded([&] {
    armed_ = 0;
    const auto expire = [now_ns](uint64_t* at) { return *at != 0 && *at <= now_ns && std::exchange(*at, 0); };
    if (expire(&head_deadline_)) refuse(408, "timeout waiting for the end of the request headers");
    if (expire(&look_deadline_)) intake_->look(now_ns);
    if (expire(&eof_deadline_)) {
      // A client that is still reading a complete response gets all of it.
      if (exchange_ && exchange_->is_open()) exchange_->abort();
      is_last_ = true;
      want_flush();
    }
    settle();
    return Status();
  });
}

Status Session::on_eof() noexcept {
  if (!connection_ || is_closed_) return {};
  const bool gave_up =
      exchange_ && exchange_->parser_ == nullptr && connection_->now_ns() - last_data_ns_ > kPromptEof;
  if (exchange_ && exchange_->is_open() && (exchange_->is_started() || gave_up)) {
    end_exchange(EndCause::kCancelled, "context canceled");
    is_closing_ = true;
  } else if (exchange_ && exchange_->parser_ != nullptr && !is_blocked_) {
    refuse(400, "the connection ended inside the request body");
  }
  eof_deadline_ = connection_->now_ns() + kEofGrace;
  arm();
  want_flush();
  return {};
}

void Session::on_closed(const Status& why) noexcept {
  if (!connection_) return;
  is_closing_ = is_closed_ = true;
  end_exchange(EndCause::kConnectionLost, why.ok() ? "the connection was closed" : why.text());
  output_.clear();
  std::string().swap(input_);
  charge();
  intake_->leave(this);
  connection_.reset();
}

void Session::drain() noexcept {
  is_last_ = true;
  if (connection_) want_flush();
}

// ---- Input --------------------

void Session::read_buffered() { input_.erase(0, read(input_)); }

size_t Session::read(std::string_view input) {
  size_t used = 0;
  is_blocked_ = false;
  while (used < input.size() && !is_closing_ && !is_blocked_) {
    const std::string_view rest = input.substr(used);
    size_t step = 0;
    if (exchange_ && exchange_->parser_ != nullptr) {
      step = read_body(rest);
    } else if (exchange_ && exchange_->is_websocket()) {
      step = read_frames(rest);
    } else if (exchange_ || is_last_) {
      is_blocked_ = true;
    } else {
      step = read_head(rest);
    }
    if (step == 0) break;
    used += step;
  }
  return is_closing_ ? input.size() : used;
}

size_t Session::read_head(std::string_view input) {
  // Empty lines may precede a request (RFC 9112 2.2).
  if (const size_t blank = std::min(input.find_first_not_of("\r\n"), input.size()); blank != 0) return blank;
  const size_t size = find_head_end(input, scanned_);
  const uint64_t limit = limits_.max_header_bytes != 0 ? limits_.max_header_bytes : INT32_MAX;
  if ((size != 0 ? size : input.size()) > limit) {
    refuse(431, too_large("the request head", limit));
    return 0;
  }
  if (size == 0) {
    scanned_ = input.size() - std::min<size_t>(input.size(), 2);
    if (head_deadline_ == 0 && limits_.handshake_timeout_ns != 0)
      head_deadline_ = connection_->now_ns() + limits_.handshake_timeout_ns;
    return 0;
  }
  scanned_ = head_deadline_ = 0;
  Head head;
  std::unique_ptr<Parser> parser = Parser::make();
  if (const Fault fault = parser->read_head(input.substr(0, size), &head); fault.status != 0) {
    refuse(fault.status, fault.text);
  } else if (handler_ == nullptr) {
    refuse(404, "this port serves no HTTP; use an address of --listen-client-http-urls");
  } else if (head.content_length > max_http_message(limits_)) {
    refuse(413, body_too_large(max_http_message(limits_)));
  } else {
    begin_exchange(head, std::move(parser));
  }
  return size;
}

void Session::begin_exchange(const Head& head, std::unique_ptr<Parser> parser) {
  exchange_ = plugin::make<Exchange>(this, head, std::move(parser));
  Exchange& exchange = *exchange_;
  plugin::HttpRequest request;
  request.method = as_bytes(head.method);
  request.target = as_bytes(head.target);
  request.authority = as_bytes(head.host);
  request.headers = {head.headers.data(), head.headers.size()};
  request.connection = connection_.get();
  request.is_websocket = head.websocket_key.empty() ? 0 : 1;
  handler_->on_request(request, &exchange, exchange.reader_.out());
  if (!exchange.reader_) exchange.abort();  // unless it is finished
  if (exchange.awaits_continue_ && exchange.is_open() && !exchange.is_started()) {
    exchange.awaits_continue_ = false;
    output_.add("HTTP/1.1 100 Continue\r\n\r\n");
    want_flush();
  }
  if (exchange.is_websocket()) {
    exchange.parser_.reset();
  } else if (exchange.parser_->is_done()) {
    end_body();
  }
}

size_t Session::read_body(std::string_view input) {
  const plugin::Ref<Exchange> exchange = exchange_;  // a refusal ends it while its parser runs
  Fault fault;
  const size_t used = exchange->parser_->read_body(input, this, &fault);
  if (is_closing_) return used;
  if (fault.status != 0) {
    refuse(fault.status, fault.text);
  } else if (exchange->parser_->is_done()) {
    end_body();
  } else if (!is_blocked_ && input.size() - used > kMaxChunkFraming) {
    refuse(400, too_large("a chunk header or trailer", kMaxChunkFraming));
  }
  return used;
}

size_t Session::take_body(std::string_view data) {
  if (is_closing_) return 0;
  Exchange& exchange = *exchange_;
  size_t taken = data.size();
  if (exchange.is_open()) {
    if (exchange.credit_ == 0) {
      is_blocked_ = true;
      return 0;
    }
    const uint64_t end = exchange.reader_->find_message_end(as_bytes(data));
    if (end != 0) taken = std::min<uint64_t>(end, taken);
    const uint64_t limit = max_http_message(limits_), size = exchange.message_.size();
    if (size + taken > limit) {
      refuse(413, body_too_large(limit));
      return 0;
    }
    const uint64_t to_come = exchange.is_websocket() ? limit : std::min(exchange.unread_body_, limit);
    exchange.message_.append(data.substr(0, taken), std::min(size + to_come, limit));
    if (end != 0) deliver();
  }
  exchange.unread_body_ -= std::min<uint64_t>(exchange.unread_body_, taken);
  return taken;
}

void Session::deliver() {
  Exchange& exchange = *exchange_;
  --exchange.credit_;
  if (exchange.message_.size() >= Intake::kLargeRequest) exchange.in_work_ = exchange.message_.size();
  exchange.reader_->on_message(exchange.message_.take());
}

void Session::end_body() {
  Exchange& exchange = *exchange_;
  exchange.parser_.reset();
  if (exchange.is_open() && exchange.message_.size() != 0) deliver();
  if (exchange.is_open()) return exchange.reader_->on_half_close();
  want_flush();
}

size_t Session::read_frames(std::string_view input) {
  const plugin::Ref<Exchange> exchange = exchange_;
  const char* error = nullptr;
  const size_t used = exchange->frames_.read(input, this, &error);
  if (error != nullptr) refuse(400, error);
  return used;
}

bool Session::on_control(Opcode opcode, std::string_view payload) {
  if (is_closing_) return false;
  if (!exchange_->is_open() || opcode == Opcode::kPong) return true;
  if (exchange_->is_inside_frame()) {
    is_blocked_ = true;  // the reply must wait for the frame's end
    return false;
  }
  if (opcode == Opcode::kClose) {
    // The reply repeats the client's code.
    output_.add(payload.size() < 2 ? close_frame(kCloseNormal, "")
                                   : frame_header(Opcode::kClose, true, 2).append(payload.substr(0, 2)));
    end_exchange(EndCause::kCancelled, "context canceled");
    is_closing_ = true;
  } else if (output_.bytes() > Intake::kLittle) {
    is_blocked_ = true;  // the client must read before it gets more pongs
    return false;
  } else {
    output_.add(frame_header(Opcode::kPong, true, payload.size()));
    output_.add(payload);
  }
  want_flush();
  return true;
}

// ---- Output and the end --------------------

void Session::want_flush() {
  if (!std::exchange(flush_wanted_, true)) connection_->request_flush();
}

// Large output is charged at once, so that core sees it when it asks whether there is memory for more.
void Session::written() {
  if (limits_.send_mark != 0 && output_.bytes() > limits_.send_mark / 2) exchange_->writable_due_ = true;
  if (output_.bytes() > Intake::kLittle && !charge()) exchange_->abort();
  want_flush();
}

void Session::send() {
  if (output_.bytes() == 0) return;
  const uint64_t mark = limits_.send_mark;
  const uint64_t queued = connection_->queued_bytes();
  // One byte above the mark, so that on_writable follows.
  output_.send(connection_.get(), mark == 0 ? UINT64_MAX : queued < mark ? mark - queued + 1 : 0);
}

void Session::complete_exchange() {
  Exchange& exchange = *exchange_;
  if (exchange.is_open()) {
    if (output_.bytes() > limits_.send_mark / 2 || !std::exchange(exchange.writable_due_, false)) return;
    charge();
    return exchange.reader_->on_writable();
  }
  if (output_.bytes() != 0) return;
  if (!exchange.keep_alive_) is_last_ = true;
  is_proven_ = true;
  if (is_last_ || exchange.parser_ == nullptr) end_exchange(EndCause::kFinished, "");
}

void Session::end_exchange(EndCause cause, std::string_view why) {
  const plugin::Ref<Exchange> exchange = std::move(exchange_);
  if (!exchange) return;
  exchange->session_ = nullptr;
  exchange->message_.take();
  const plugin::Ref<plugin::HttpReader> reader = std::move(exchange->reader_);
  if (!reader) return;
  plugin::End end;
  end.cause = cause;
  end.code = cause == EndCause::kFinished ? 0 : kGrpcCancelled;
  end.text = as_bytes(why);
  reader->on_end(end);
}

// Sends the client the reason, as far as the state of the response allows, and closes the connection.
void Session::refuse(uint32_t status, std::string_view why) {
  if (std::exchange(is_closing_, true)) return;
  if (exchange_ && exchange_->is_websocket() && exchange_->is_open() && !exchange_->is_inside_frame()) {
    output_.add(close_frame(status == 413   ? kCloseTooBig
                            : status == 400 ? kCloseProtocolError
                                            : kCloseTryAgain,
                            why));
  } else if (!exchange_ || !exchange_->is_started()) {
    std::string response = "HTTP/1.1 " + std::to_string(status) + " ";
    response += reason_phrase(status);
    response += "\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\nContent-Length: ";
    response += std::to_string(why.size() + 1) + "\r\n\r\n";
    response += why;
    response += '\n';
    output_.add(response);
  }
  end_exchange(EndCause::kProtocolError, why);
  want_flush();
}

// ---- Memory and time --------------------

// False: the connection has grown over its budget.
bool Session::charge() {
  const uint64_t held = (input_.empty() ? 0 : input_.capacity()) + output_.bytes() +
                        (exchange_ ? kExchangeCost + exchange_->message_.memory() : 0);
  const auto delta = static_cast<int64_t>(held - std::exchange(charged_, held));
  return delta == 0 || connection_->charge(delta) || delta < 0;
}

// Runs at the end of each event.
void Session::settle() {
  if (!charge()) refuse(503, "the connection is over its memory budget; retry");
  if (is_closing_) input_.clear();
  if (input_.size() <= input_.capacity() / 4) input_.shrink_to_fit();
  if (is_closing_) charge();
  const uint64_t unfinished =
      input_.size() + (exchange_ ? exchange_->message_.memory() + exchange_->in_work_ : 0);
  is_in_turn_ = intake_->holds(this, unfinished, is_proven_, connection_->now_ns());
  if (!is_in_turn_ && look_deadline_ == 0) look_deadline_ = connection_->now_ns() + Intake::kPause;
  pause_or_resume();
  arm();
}

// Reading goes on while a request is served, since only reading shows that the client has left.
void Session::pause_or_resume() {
  constexpr uint64_t kMaxWaiting = Intake::kLittle / 2;  // bytes of input that cannot be consumed yet
  const bool paused = !is_in_turn_ || (is_blocked_ && input_.size() >= kMaxWaiting);
  if (std::exchange(is_paused_, paused) == paused || !connection_) return;
  paused ? connection_->pause_read() : connection_->resume_read();
}

void Session::read_on() {
  is_in_turn_ = true;
  pause_or_resume();
}

void Session::drop_unfinished() {
  if (!connection_ || is_closed_) return;
  if (is_blocked_ && exchange_ && exchange_->parser_ == nullptr && !exchange_->is_websocket()) {
    if (input_.size() <= Intake::kLittle) return;
    // Pipelined requests: the client sends them again on a new connection (RFC 9112 9.3.2).
    is_last_ = true;
    input_.clear();
  } else if (!input_.empty() || (exchange_ && exchange_->message_.size() != 0)) {
    refuse(503, "the request stalled while other clients were waiting");
  }
  settle();
}

void Session::arm() {
  uint64_t first = 0;
  for (const uint64_t at : {head_deadline_, eof_deadline_, look_deadline_})
    if (at != 0 && (first == 0 || at < first)) first = at;
  if (first == 0 || (armed_ != 0 && armed_ <= first)) return;
  armed_ = first;
  connection_->arm(first);
}

}  // namespace quorate::http
