// Writes responses: the head, and the body in its framing.
#include <array>
#include <charconv>

#include "session.h"

namespace quorate::http {
namespace {

// In the usual capitals ("X-Etcd-Index"), which some clients compare exactly.
void add_header(std::string_view name, std::string_view value, std::string* head) {
  bool starts_word = true;
  for (const char c : name) {
    if (c <= ' ' || c == ':') continue;
    *head += starts_word && c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
    starts_word = c == '-';
  }
  if (name == "sec-websocket-protocol")
    head->replace(head->size() - name.size(), name.size(), "Sec-WebSocket-Protocol");
  *head += ": ";
  const size_t start = head->size();
  *head += value;
  const auto is_control = [](char c) { return static_cast<uint8_t>(c) < ' ' || c == '\x7f'; };
  std::replace_if(head->begin() + static_cast<int64_t>(start), head->end(), is_control, ' ');
  *head += "\r\n";
}

std::string chunk_header(uint64_t size) {
  std::array<char, 16> digits{};
  std::string header(digits.data(), std::to_chars(digits.begin(), digits.end(), size, 16).ptr);
  header += "\r\n";
  return header;
}

}  // namespace

Exchange::Exchange(Session* session, const Head& head, std::unique_ptr<Parser> parser)
    : session_(session),
      parser_(std::move(parser)),
      websocket_key_(head.websocket_key),
      unread_body_(head.is_chunked ? UINT64_MAX : head.content_length),
      is_head_(head.method == "HEAD"),
      is_http_1_1_(head.is_http_1_1),
      keep_alive_(head.keep_alive),
      awaits_continue_(head.expects_continue && unread_body_ != 0) {}

// Whether the connection can be kept by reading and dropping the rest of the request body.
bool Exchange::can_skip_body() const {
  constexpr uint64_t kMaxSkipped = 256u << 10;
  return parser_ == nullptr || (!awaits_continue_ && unread_body_ <= kMaxSkipped);
}

void Exchange::respond(uint32_t status, plugin::View<plugin::Header> headers, uint64_t body_size) noexcept {
  if (!is_open() || is_started()) return;
  static thread_local std::string head;
  head = "HTTP/1.1 ";
  head += std::to_string(status);
  head += ' ';
  head += reason_phrase(status);
  head += "\r\n";
  for (const plugin::Header& header : headers) add_header(as_text(header.name), as_text(header.value), &head);
  add_framing(status, body_size, &head);
  head += "\r\n";
  in_work_ = 0;
  session_->output_.add(head);
  session_->written();
}

void Exchange::add_framing(uint32_t status, uint64_t body_size, std::string* head) {
  if (status == 101 && !websocket_key_.empty()) {
    framing_ = Framing::kWebSocket;
    keep_alive_ = false;
    *head += "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ";
    *head += websocket_accept(websocket_key_);
    *head += "\r\n";
    return;
  }
  if (status == 204 || status == 304) {
    framing_ = Framing::kNoBody;
  } else if (body_size != kStreamed) {
    framing_ = Framing::kLength;
    unsent_body_ = body_size;
    *head += "Content-Length: ";
    *head += std::to_string(body_size);
    *head += "\r\n";
    keep_alive_ = keep_alive_ && can_skip_body();
  } else if (is_http_1_1_) {
    framing_ = Framing::kChunked;
    *head += "Transfer-Encoding: chunked\r\n";
  } else {
    framing_ = Framing::kUntilClose;
    keep_alive_ = false;
  }
  if (is_head_) framing_ = Framing::kNoBody;
  if (session_->is_last_) keep_alive_ = false;
  if (!keep_alive_) {
    *head += "Connection: close\r\n";
  } else if (!is_http_1_1_) {
    *head += "Connection: keep-alive\r\n";
  }
}

void Exchange::begin_message(uint64_t size) noexcept {
  if (!is_open() || (framing_ != Framing::kChunked && !is_websocket()) || size == 0) return;
  if (unsent_body_ != 0 || is_inside_message_) return abort();
  unsent_body_ = size;
  session_->output_.add(is_websocket() ? frame_header(Opcode::kText, true, size) : chunk_header(size));
}

void Exchange::write_body(plugin::View<plugin::Buffer> data, bool ends_message) {
  if (!is_open() || framing_ == Framing::kNoBody) return;
  uint64_t size = 0;
  for (const plugin::Buffer& piece : data) size += piece.size();
  if (unsent_body_ == 0 && !is_websocket()) begin_message(size);
  const bool is_counted = framing_ == Framing::kLength || framing_ == Framing::kChunked || is_inside_frame();
  if (!is_started() || (is_counted && size > unsent_body_)) return abort();
  OutputQueue& output = session_->output_;
  if (is_websocket() && !is_counted) {
    const bool continues = std::exchange(is_inside_message_, !ends_message);
    output.add(frame_header(continues ? Opcode::kContinuation : Opcode::kText, ends_message, size));
  } else if (size == 0) {
    return;  // an empty chunk would end the body
  }
  if (is_counted) unsent_body_ -= size;
  for (const plugin::Buffer& piece : data) output.add(piece);
  if (framing_ == Framing::kChunked && unsent_body_ == 0) output.add("\r\n");
  session_->written();
}

void Exchange::finish() noexcept {
  if (!is_open()) return;
  if (!is_started() || (framing_ != Framing::kNoBody && unsent_body_ != 0)) return abort();
  is_finished_ = true;
  in_work_ = 0;
  message_.take();
  keep_alive_ = keep_alive_ && can_skip_body();
  if (framing_ == Framing::kChunked) session_->output_.add("0\r\n\r\n");
  if (is_websocket()) session_->output_.add(close_frame(kCloseNormal, ""));
  session_->want_flush();
}

void Exchange::abort() noexcept {
  if (!is_open()) return;
  is_finished_ = session_->is_aborted_ = session_->is_closing_ = true;
  session_->output_.clear();
  session_->want_flush();
}

uint64_t Exchange::queued_bytes() noexcept { return session_ == nullptr ? 0 : session_->output_.bytes(); }

void Exchange::request(uint64_t messages) noexcept {
  if (!is_open()) return;
  credit_ += std::min(messages, UINT64_MAX - credit_);
  if (std::exchange(in_work_, 0) != 0 || session_->is_blocked_) session_->want_flush();
}

}  // namespace quorate::http
