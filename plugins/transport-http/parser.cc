#include "parser.h"

// Beast 1.81 asserts on valid input: a last chunk whose bytes arrive one by one.
#define BOOST_DISABLE_ASSERTS
#include <array>
#include <boost/beast/core/detail/sha1.hpp>
#include <boost/beast/http/basic_parser.hpp>
#include <boost/beast/http/rfc7230.hpp>
#include <boost/beast/http/status.hpp>

#include "quorate/plugin/base64.h"

namespace quorate::http {
namespace {

namespace beast = boost::beast;
using beast::error_code;
using beast::http::field;

constexpr size_t kMaxFields = 256;

std::string_view std_view(beast::string_view s) { return {s.data(), s.size()}; }

class BeastParser final : public Parser, private beast::http::basic_parser<true> {
 public:
  Fault read_head(std::string_view input, Head* head) override {
    head_ = head;
    input_ = input;
    head->names.reserve(input.size());  // never reallocated: the headers point into it
    head->headers.reserve(16);
    header_limit(static_cast<uint32_t>(input.size() + 1));
    body_limit(UINT64_MAX);
    error_code error;
    put(boost::asio::const_buffer(input.data(), input.size()), error);
    head_ = nullptr;
    if (fault_.status != 0) return fault_;
    if (error) {
      const bool has_crlf = input.ends_with("\r\n\r\n");
      return {400, "malformed HTTP request: " + (has_crlf ? error.message() : "lines must end with CR LF")};
    }
    if (hosts_ > 1 || (hosts_ == 0 && head->is_http_1_1)) return {400, "exactly one Host header is required"};
    head->is_chunked = chunked();
    head->content_length = content_length().value_or(0);
    head->keep_alive = keep_alive();
    strip_origin(head);
    return wants_websocket_ && upgrade() ? check_handshake(head) : Fault();
  }

  size_t read_body(std::string_view input, BodySink* sink, Fault* fault) override {
    sink_ = sink;
    size_t used = 0;
    while (used < input.size() && !is_done()) {
      error_code error;
      const size_t step = put(boost::asio::const_buffer(input.data() + used, input.size() - used), error);
      used += step;
      if (error && error != beast::http::error::need_more)
        *fault = {400, "malformed HTTP request body: " + error.message()};
      if (error || step == 0) break;
    }
    return used;
  }

  bool is_done() const override { return basic_parser::is_done(); }

 private:
  // "http://host/path", as clients send it to a proxy (RFC 9112 3.2.2).
  static void strip_origin(Head* head) {
    if (!head->target.starts_with("http://") && !head->target.starts_with("https://")) return;
    const std::string_view rest = head->target.substr(head->target.find("//") + 2);
    const size_t path = rest.find('/');
    head->host = rest.substr(0, path);
    head->target = path == std::string_view::npos ? "/" : rest.substr(path);
  }

  Fault check_handshake(Head* head) const {
    constexpr size_t kKeySize = 24;
    if (head->method != "GET" || !head->is_http_1_1 || !is_done())
      return {400, "a WebSocket handshake must be an HTTP/1.1 GET without a body"};
    if (websocket_version_ != "13") return {400, "Sec-WebSocket-Version must be 13"};
    if (websocket_key_.size() != kKeySize) return {400, "Sec-WebSocket-Key must be 16 bytes in base64"};
    head->websocket_key = websocket_key_;
    return {};
  }

  void refuse(uint32_t status, const char* why, error_code& error) {
    fault_ = {status, why};
    error = beast::http::error::bad_field;
  }

  void on_request_impl(beast::http::verb, beast::string_view method, beast::string_view target, int version,
                       error_code&) override {
    head_->method = std_view(method);
    head_->target = std_view(target);
    head_->is_http_1_1 = version >= 11;
  }

  void on_field_impl(field known, beast::string_view name, beast::string_view value,
                     error_code& error) override {
    if (head_ == nullptr) return;  // a trailer
    if (head_->headers.size() == kMaxFields) return refuse(431, "more than 256 header fields", error);
    // Beast unfolds a value of several lines into a buffer of its own.
    const auto offset =
        reinterpret_cast<uintptr_t>(value.data()) - reinterpret_cast<uintptr_t>(input_.data());
    if (!value.empty() && offset >= input_.size())
      return refuse(400, "a header field must not continue on the next line", error);
    const size_t start = head_->names.size();
    for (const char c : name) head_->names += c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    head_->headers.push_back({{head_->names.data() + start, name.size()}, as_bytes(std_view(value))});
    switch (known) {
      case field::host:
        ++hosts_;
        head_->host = std_view(value);
        break;
      case field::transfer_encoding:
        // Any other coding would leave the end of the body unclear.
        if (!beast::iequals(value, "chunked") || !head_->is_http_1_1)
          refuse(400, "the only supported Transfer-Encoding is chunked, in HTTP/1.1", error);
        break;
      case field::expect:
        head_->expects_continue = head_->is_http_1_1;
        if (!beast::iequals(value, "100-continue")) refuse(417, "Expect must be 100-continue", error);
        break;
      case field::upgrade:
        wants_websocket_ = beast::http::token_list(value).exists("websocket");
        break;
      case field::sec_websocket_key:
        websocket_key_ = std_view(value);
        break;
      case field::sec_websocket_version:
        websocket_version_ = std_view(value);
        break;
      default:
        break;
    }
  }

  size_t on_body_impl(beast::string_view body, error_code&) override {
    return sink_->take_body(std_view(body));
  }
  size_t on_chunk_body_impl(uint64_t, beast::string_view body, error_code&) override {
    return sink_->take_body(std_view(body));
  }
  // Not `override`: older versions of Beast lack it, and pass trailers to on_field_impl().
  virtual void on_trailer_field_impl(field, beast::string_view, beast::string_view, error_code&) {}  // NOLINT
  void on_response_impl(int, beast::string_view, int, error_code&) override {}
  void on_header_impl(error_code&) override {}
  void on_body_init_impl(const boost::optional<uint64_t>&, error_code&) override {}
  void on_chunk_header_impl(uint64_t, beast::string_view, error_code&) override {}
  void on_finish_impl(error_code&) override {}

  BodySink* sink_ = nullptr;
  // Used during read_head() only.
  Head* head_ = nullptr;
  std::string_view input_;
  std::string_view websocket_key_;
  std::string_view websocket_version_;
  Fault fault_;
  uint32_t hosts_ = 0;
  bool wants_websocket_ = false;
};

}  // namespace

std::unique_ptr<Parser> Parser::make() { return std::make_unique<BeastParser>(); }

std::string_view reason_phrase(uint32_t status) {
  const beast::http::status known = beast::http::int_to_status(status);
  return known == beast::http::status::unknown ? "Unknown" : std_view(beast::http::obsolete_reason(known));
}

std::string websocket_accept(std::string_view key) {
  constexpr std::string_view kGuid = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
  beast::detail::sha1_context context{};
  beast::detail::init(context);
  beast::detail::update(context, key.data(), key.size());
  beast::detail::update(context, kGuid.data(), kGuid.size());
  std::array<char, beast::detail::sha1_context::digest_size> digest{};
  beast::detail::finish(context, digest.data());
  std::string accept;
  plugin::append_base64({digest.data(), digest.size()}, &accept);
  return accept;
}

}  // namespace quorate::http
