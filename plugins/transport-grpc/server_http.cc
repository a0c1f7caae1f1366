// HTTP/2 requests that are not gRPC. They are calls like the others, so flow control and the memory budgets
// are shared; only the framing of the body and the response head differ.
#include <algorithm>
#include <charconv>

#include "quorate/plugin/bytes.h"
#include "server_session.h"

namespace quorate::grpc {
namespace {

using plugin::Buffer;
using plugin::Header;
using plugin::View;

std::string_view find_header(View<Header> headers, std::string_view name) {
  for (const Header& header : headers)
    if (as_text(header.name) == name) return as_text(header.value);
  return {};
}

}  // namespace

class HttpCall final : public plugin::Counted<plugin::HttpWriter> {
 public:
  HttpCall(ServerCall* call, bool is_head) : call_(plugin::Ref<ServerCall>::share(call)), is_head_(is_head) {}

  void respond(uint32_t status, View<Header> headers, uint64_t body_size) noexcept override {
    if (call_->open() && !call_->out.has_started()) call_->submit_http_head(status, headers, body_size);
  }
  void write(View<Buffer> data) noexcept override {
    if (!call_->open() || call_->state.is_over_budget() || is_head_) return;
    if (!call_->out.has_started()) return abort();
    call_->out.append(data);
    call_->session->written(call_.get());
  }
  void write_part(View<Buffer> data) noexcept override { write(data); }
  void begin_message(uint64_t) noexcept override {}
  void finish() noexcept override {
    if (!call_->open() || call_->state.is_over_budget()) return;
    if (!call_->out.has_started()) return abort();
    call_->finish_http();
  }
  void abort() noexcept override {
    if (call_->open()) call_->abort_http();
  }
  uint64_t queued_bytes() noexcept override { return call_->queued_bytes(); }
  void request(uint64_t messages) noexcept override { call_->request(messages); }

 private:
  const plugin::Ref<ServerCall> call_;
  const bool is_head_;
};

void ServerCall::submit_http_head(uint32_t status, View<Header> headers, uint64_t body_size) {
  start_response();
  HeaderList& list = session->scratch_headers();
  const std::string status_text = std::to_string(status), size_text = std::to_string(body_size);
  list.add(":status", status_text);
  const auto is_control = [](char c) { return static_cast<uint8_t>(c) < ' ' || c == '\x7f'; };
  for (const Header& header : headers) {
    const std::string_view value = as_text(header.value);
    if (std::none_of(value.begin(), value.end(), is_control)) {
      list.add(as_text(header.name), value);
      continue;
    }
    std::string cleaned(value);
    std::replace_if(cleaned.begin(), cleaned.end(), is_control, ' ');
    list.add_owned(as_text(header.name), std::move(cleaned));
  }
  if (body_size != plugin::HttpWriter::kStreamed && status != 204 && status != 304)
    list.add("content-length", size_text);
  nghttp2_submit_response(session->http2(), stream_id, list.data(), list.size(), session->body_of(this));
}

void ServerCall::finish_http() {
  out.finish();
  in.discard();
  session->set_request(this, 0);
  if (out.bytes() == 0) submit_end_of_body();
  session->resume(this);
}

void ServerCall::abort_http() {
  out.finish();
  session->reset_stream(this, NGHTTP2_INTERNAL_ERROR);
}

void ServerCall::refuse_http(uint32_t status, std::string_view why) {
  if (out.has_started()) return abort_http();
  const Header type{as_bytes("content-type"), as_bytes("text/plain; charset=utf-8")};
  const Buffer body = Buffer::copy_of(as_bytes(std::string(why) + "\n"));
  submit_http_head(status, {&type, 1}, body.size());
  out.append({&body, 1});
  finish_http();
}

void ServerSession::hand_over_http(ServerCall* call, RequestHead* head) {
  const HeaderBlock& fields = head->fields;
  const std::string_view method = head->is_post ? "POST" : std::string_view(head->method);
  plugin::HttpRequest request;
  request.method = as_bytes(method);
  request.target = as_bytes(fields.text(HeaderBlock::kPath));
  request.authority = as_bytes(
      fields.text(fields.has(HeaderBlock::kAuthority) ? HeaderBlock::kAuthority : HeaderBlock::kHost));
  request.headers = head->plain_fields.view();
  request.connection = connection_.get();
  const uint64_t limit = max_http_message(limits_);
  const std::string_view length = find_header(request.headers, "content-length");
  uint64_t body_size = limit;
  std::from_chars(length.data(), length.data() + length.size(), body_size);
  call->is_http_ = true;
  // curl 7.88 discards a complete response if the stream is reset while it uploads.
  if (!length.empty()) call->in.read_to_end();
  plugin::HttpReader* reader = nullptr;
  if (method.empty() || request.target.empty() || head->hosts > 1) {
    call->refuse_http(400, "a request needs :method and :path, and at most one host");
  } else if (body_size > limit) {
    call->refuse_http(413, http_body_too_large(limit));
  } else {
    http_->on_request(request, plugin::make<HttpCall>(call, method == "HEAD").get(), &reader);
  }
  if (reader == nullptr) {
    if (!call->out.is_finishing()) call->abort_http();
    call->state.end();
    call->in.discard();
    return;
  }
  call->reader = reader;
  call->in.read_http_body(reader, static_cast<uint32_t>(body_size));
  if (!call->out.has_started() && !call->out.is_finishing() &&
      !find_header(request.headers, "expect").empty()) {
    HeaderList& list = scratch_headers();
    list.add_static(":status", "100");
    nghttp2_submit_headers(http2_, NGHTTP2_FLAG_NONE, call->stream_id, nullptr, list.data(), list.size(),
                           nullptr);
  }
}

}  // namespace quorate::grpc
